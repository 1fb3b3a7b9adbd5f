#cloud-config
# Joins the cluster, and waits for the first node if that is not up yet.
# Replace TOKEN with the token in first-node.yaml.
# Omit `packages` if the image already has Systole.
packages: [systole]
write_files:
  - path: /run/systole-token
    permissions: "0600"
    content: TOKEN
runcmd:
  - systole join --if-needed --wait=15m --file /run/systole-token
