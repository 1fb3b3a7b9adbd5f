# On an existing member, this only verifies the cluster name, the node name and the addresses.
- name: Create the cluster
  ansible.builtin.command:
    argv: "{{ ['systole', 'init', '--if-needed', '--cluster', systole_cluster] + systole_node_options }}"
  register: systole_init
  changed_when: systole_init.rc == 0 and (systole_init.stdout | from_json).changed
  when: systole_node_file.stat.exists or inventory_hostname == systole_seed

- name: Start the existing members
  ansible.builtin.systemd:
    name: systole
    enabled: true
    state: started
  when: systole_init is not skipped

- name: Join the other nodes
  when: systole_init is skipped
  block:
    - name: Create a join token
      ansible.builtin.command:
        argv: [systole, token, --short, --valid, 10m, --role, "{{ systole_role }}"]
      delegate_to: "{{ systole_seed }}"
      register: systole_token
      # The seed may have just started.
      until: systole_token.rc == 0
      retries: 15
      delay: 2
      changed_when: true
      no_log: true

    # The token goes to standard input, so that it does not appear in the process list.
    - name: Join the cluster
      ansible.builtin.command:
        argv: "{{ ['systole', 'join', '--wait'] + systole_node_options + ['-'] }}"
        stdin: "{{ systole_token.stdout }}"
      register: systole_join
      changed_when: systole_join.rc == 0
      failed_when: false
      no_log: true

    - name: Report a failed join
      ansible.builtin.fail:
        msg: "{{ systole_join.stderr | default(systole_join.msg) }}"
      when: systole_join.rc != 0

    - name: Start the new members
      ansible.builtin.systemd:
        name: systole
        enabled: true
        state: started

# With fencing enabled, a member that has never been online would be fenced.
- name: Wait until the node is online
  ansible.builtin.command:
    argv: [systole, crm_node, --list]
  register: systole_nodes
  until: (' ' ~ systole_node_name ~ ' member') in systole_nodes.stdout
  retries: 60
  delay: 1
  changed_when: false
  when: systole_role != 'witness'

- name: Apply the configuration
  ansible.builtin.command:
    argv: "{{ ['systole', 'crm', 'apply', '--file', '-', '--yes', '--json'] + systole_apply_options }}"
    stdin: "{{ systole_configuration }}"
  register: systole_apply
  changed_when: systole_apply.rc == 0 and (systole_apply.stdout | from_json).diff != ''
  when: systole_configuration | length > 0 and inventory_hostname == systole_seed
