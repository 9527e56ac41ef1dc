# Use an odd number of hosts. The first label of a name becomes the node name. A fully qualified name,
# such as mx1.corp.example, needs neither ansible_host nor quorumta_domain.
quorumta:
  hosts:
    mx1: {ansible_host: 10.0.0.1}
    mx2: {ansible_host: 10.0.0.2}
    mx3: {ansible_host: 10.0.0.3}
  vars:
    ansible_become: true
    quorumta_domain: corp.example
    quorumta_postmaster: ops@corp.example
    # Networks that may relay, such as [10.20.0.0/16].
    quorumta_trusted: []
    # The name of a network whose clients can send even without quorum. Such mail depends on
    # one disk until it is delivered. A stalled or cut-off node uses that queue even while its
    # peers have a quorum (docs/devices.md).
    # quorumta_fallback_queue: trusted
    # An unused address in the nodes' subnet, which keepalived keeps on a node that accepts mail.
    # quorumta_floating_address: 10.0.0.10
    # A number from 1 to 255 that no other VRRP group in that subnet uses. Default: the one that
    # any host has installed, or else one derived from the address.
    # quorumta_router_id: 25
    # Values for next_hop_check, retry_limits, outage_wait and keep.failed, if the defaults do not suit.
    # quorumta_next_hop_check: {interval: 1h}
    # quorumta_retry_limits: {interval: 12h}
    # quorumta_outage_wait: 20s
    # quorumta_keep_failed: 3d
    # Tables, DKIM keys and password files in files/ that the configuration refers to, such as
    # [aliases, dkim/corp.example.key]. They may be encrypted with ansible-vault.
    quorumta_files: []
    # The key file in files/ for encryption at rest, as written by "quorumta encryption new-key".
    # Encrypt it with ansible-vault. To rotate the key, append a new one and run the playbook.
    # quorumta_encryption_keys: encryption.keys
