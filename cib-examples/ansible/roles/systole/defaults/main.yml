# The guide automation.md describes these variables.
systole_group: systole
systole_cluster: systole
systole_node_name: "{{ inventory_hostname_short }}"
systole_addresses: []
systole_role: auto
systole_packages: [systole]
systole_settings: ""
systole_configuration: ""
systole_apply_options: [--safe]

# Where the package keeps its files.
systole_data_dir: /var/lib/systole
systole_settings_file: /etc/systole/systole.toml
