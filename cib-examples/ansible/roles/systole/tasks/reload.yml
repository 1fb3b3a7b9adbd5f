# A reload does not stop resources. If a daemon does not return, the run ends before the next one is reloaded.
- name: Reload one daemon
  any_errors_fatal: true
  when: >-
    inventory_hostname == systole_reloaded_host
    and systole_settings_written is changed and systole_node_file.stat.exists
  block:
    - name: Reload the daemon
      ansible.builtin.systemd:
        name: systole
        state: reloaded
      register: systole_old_unit

    - name: Wait for the new daemon
      ansible.builtin.systemd:
        name: systole
      register: systole_unit
      until: systole_unit.status.MainPID not in ['0', systole_old_unit.status.MainPID]
      retries: 90
      delay: 1

    - name: Wait until the node has quorum
      ansible.builtin.command:
        argv: [systole, crm, cluster, status]
      register: systole_status
      until: "'Quorum: yes' in systole_status.stdout"
      retries: 60
      delay: 1
      changed_when: false
