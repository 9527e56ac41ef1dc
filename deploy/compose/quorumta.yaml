# The configuration of all three nodes in compose.yaml. After an edit, run "quorumta reload" on each.
# Relative paths refer to the node's keys, and to the other files in this directory.
node: "${env.QUORUMTA_NODE}"
hostname: "${env.QUORUMTA_NODE}.localdomain"
postmaster: postmaster@localhost.localdomain
data: /var/lib/quorumta/data
cluster:
  managed_by: files
  listen: ":7900"
  members: {mx1: "172.30.25.11:7900", mx2: "172.30.25.12:7900", mx3: "172.30.25.13:7900"}
  tls: {ca: ca.pem, cert: "${env.QUORUMTA_NODE}.pem", key: "${env.QUORUMTA_NODE}.key", ca_key: ca.key}
admin: {socket: /run/quorumta/admin.sock, queue: /run/quorumta/queue, metrics: ":9125"}
tls: {cert: mx.pem, key: mx.key}
nets:
  # The host and any containers that you add to the network may relay. HAProxy itself may not.
  trusted: [172.30.25.1, 172.30.25.128/25]
  balancers: [172.30.25.10]
  # MX records that point to these private addresses are ignored.
  private: [0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, "::1/128", "fc00::/7", "fe80::/10"]
# Mail from trusted devices is repaired. Exempt servers that forward internet mail with "strict" (docs/devices.md).
listeners: [{name: mx, address: ":2525", tls: offer, proxy: balancers, bare_lf: trusted, submission: {from: trusted}}]
policy: {rcpt: [{name: trusted, if: client.ip in nets.trusted, do: accept}]}
routers:
  - {name: smarthost, if: env.MAIL_SMARTHOST != "", hosts: ["${env.MAIL_SMARTHOST:-localhost}"]}
  - {name: internet, mx: {}, ignore_target_hosts: [private]}
keep: {free_disk: 500MB}
