# A reload does not stop resources. The reload returns before the daemon is back, so the restarts
# can overlap and the cluster can briefly lose quorum. To avoid that, run the play on one node at a
# time (--limit), and check that the node is online before you continue.
- name: Reload the daemon
  ansible.builtin.systemd:
    name: systole
    state: reloaded
  throttle: 1
  when: systole_node_file.stat.exists
