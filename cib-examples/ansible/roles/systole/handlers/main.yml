# Resources keep running during a reload. One node at a time keeps the quorum.
- name: Reload the daemon
  ansible.builtin.systemd:
    name: systole
    state: reloaded
  throttle: 1
  when: systole_node_file.stat.exists
