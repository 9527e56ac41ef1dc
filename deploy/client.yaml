# The nodes that this host's programs submit mail to; see quorumta-client(8). No setting is
# needed if a node runs on this host. After a change, run: systemctl restart quorumta-client
#
# nodes: [mx1.corp.example:587, mx2.corp.example:587]
# domain: web1.corp.example
