- name: Install the packages
  ansible.builtin.package:
    name: "{{ systole_packages }}"
  when: systole_packages | length > 0

- name: Write the node settings
  ansible.builtin.copy:
    content: "{{ systole_settings }}"
    dest: "{{ systole_settings_file }}"
    mode: "0644"
    validate: systole check-settings %s
  when: systole_settings | length > 0
  register: systole_settings_written

- name: Find out which hosts are members
  ansible.builtin.stat:
    path: "{{ systole_data_dir }}/node.toml"
    get_checksum: false
    get_mime: false
    get_attributes: false
  register: systole_node_file

# The seed creates the cluster if necessary, and issues the join tokens.
- name: Choose the seed node
  vars:
    nodes: "{{ groups[systole_group] | select('in', ansible_play_batch) | list }}"
    members: >-
      {{ nodes | map('extract', hostvars) | selectattr('systole_node_file.stat.exists')
         | map(attribute='inventory_hostname') | list }}
  ansible.builtin.set_fact:
    systole_seed: "{{ (members + nodes) | first }}"
    systole_is_new_cluster: "{{ members | length == 0 }}"
    systole_missing_hosts: "{{ groups[systole_group] | difference(nodes) }}"
    systole_node_options: >-
      {{ ['--name', systole_node_name, '--no-start', '--json']
         + systole_addresses | map('regex_replace', '^', '--address=') | list }}

- name: Refuse to create a second cluster
  ansible.builtin.fail:
    msg: >-
      No host in this run is a member, but {{ systole_missing_hosts | join(', ') }} may be.
      Include a member in the run, or all hosts of the group {{ systole_group }}.
  when: systole_is_new_cluster and systole_missing_hosts | length > 0

- name: Check that the first node is a voter
  ansible.builtin.fail:
    msg: "{{ systole_seed }} creates the cluster, so it must be a voter: list a voter first in the inventory."
  when: systole_is_new_cluster and inventory_hostname == systole_seed and systole_role not in ['auto', 'voter']

- name: Set up the membership and the configuration
  ansible.builtin.import_tasks: cluster.yml
  # Check mode cannot predict the results of these commands.
  when: not ansible_check_mode

- name: Reload the daemons, one at a time
  ansible.builtin.include_tasks: reload.yml
  loop: "{{ ansible_play_batch }}"
  loop_control:
    loop_var: systole_reloaded_host
  when: not ansible_check_mode
