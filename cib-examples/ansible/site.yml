# Builds a Systole cluster from the hosts of the group "systole". See the guide automation.md.
- name: Set up the cluster
  hosts: systole
  become: true
  gather_facts: false
  roles:
    - role: systole
      systole_cluster: web
      systole_configuration: "{{ lookup('ansible.builtin.file', 'cluster.crm') }}"
      # The default, [--safe], would refuse to turn fencing off as cluster.crm does.
      systole_apply_options: []
