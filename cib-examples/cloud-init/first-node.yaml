#cloud-config
# Creates the cluster. Use this for one node, and never again for its replacement.
# Replace TOKEN with the output of `systole token generate ADDRESS-OF-THIS-NODE`.
# Omit `packages` if the image already has Systole.
packages: [systole]
write_files:
  - path: /run/systole-token
    permissions: "0600"
    content: TOKEN
runcmd:
  - systole init --if-needed --cluster web --token-file /run/systole-token --token-valid 1h
