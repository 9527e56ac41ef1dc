# These values match the quorumta package. Override them for a host in the inventory.
quorumta_binary: /usr/bin/quorumta
quorumta_service: quorumta
quorumta_user: quorumta
quorumta_dir: /etc/quorumta
quorumta_data: /var/lib/quorumta/data
quorumta_run: /run/quorumta

quorumta_address: "{{ ansible_host }}"
quorumta_cluster_port: 7900
quorumta_smtp: ":25"
quorumta_metrics: 127.0.0.1:9125

# The files that the playbook copies from files/ to every node.
quorumta_copied_files: "{{ quorumta_files + ([quorumta_encryption_keys] if quorumta_encryption_keys is defined else []) }}"

# On the control machine: the binary, and the directory for the CA and the nodes' first keys.
quorumta_local_binary: quorumta
quorumta_secrets: "{{ playbook_dir }}/secrets"
