# These values match the quorumta package. Override them for a host in the inventory.
quorumta_binary: /usr/bin/quorumta
quorumta_service: quorumta
quorumta_user: quorumta
quorumta_dir: /etc/quorumta
quorumta_data: /var/lib/quorumta/data
quorumta_run: /run/quorumta
quorumta_share: /usr/share/quorumta

# The node's name in the cluster, which cannot change later, and its name in SMTP.
quorumta_node: "{{ inventory_hostname_short }}"
quorumta_hostname: "{{ inventory_hostname if inventory_hostname is search('[.][A-Za-z]') else quorumta_node ~ '.' ~ quorumta_domain }}"

quorumta_address: "{{ ansible_host | default(inventory_hostname) }}"
quorumta_cluster_port: 7900
quorumta_endpoint: "{{ '[' ~ quorumta_address ~ ']' if ':' in quorumta_address else quorumta_address }}:{{ quorumta_cluster_port }}"
# On the host itself, its name often resolves to a loopback address.
quorumta_listen: "{{ ':' ~ quorumta_cluster_port if quorumta_address == inventory_hostname else quorumta_endpoint }}"
quorumta_smtp: ":25"
quorumta_metrics: 127.0.0.1:9125

# Whether to roll out a change that adds a defect, or to which another safety check objects. Set it for
# one run: -e quorumta_force=true
quorumta_force: false

# The files that the playbook copies from files/ to every node.
quorumta_copied_files: "{{ quorumta_files + ([quorumta_encryption_keys] if quorumta_encryption_keys is defined else []) }}"

# On the control machine: the binary, and the directory for the CA and the nodes' first keys.
quorumta_local_binary: quorumta
quorumta_secrets: "{{ playbook_dir }}/secrets"
