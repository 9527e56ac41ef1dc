# The container's default configuration. docs/containers.md describes its environment variables.
# Relative paths refer to the node's keys, and to the other files in /config.
node: n1
hostname: "${env.MAIL_NAME}"
postmaster: "${env.MAIL_POSTMASTER:-postmaster@localhost.localdomain}"
data: /var/lib/quorumta/data
cluster: {listen: "127.0.0.1:7900", members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key, ca_key: ca.key}}
admin: {socket: /run/quorumta/admin.sock, queue: /run/quorumta/queue, metrics: "127.0.0.1:9125"}
tls: {cert: mx.pem, key: mx.key}
nets:
  trusted: "127.0.0.0/8 ::1 ${env.MAIL_NETS:-}"
  # MX records that point to these private addresses are ignored.
  private: [0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, "::1/128", "fc00::/7", "fe80::/10"]
# Mail from trusted devices is repaired. Exempt servers that forward internet mail with "strict" (docs/devices.md).
listeners: [{name: mx, address: ":2525", tls: offer, bare_lf: trusted, submission: {from: trusted}, open_relay: "${env.MAIL_OPEN_RELAY:-false}"}]
limits: {message: "${env.MAIL_SIZE:-50MB}"}
policy: {rcpt: [{name: trusted, if: client.ip in nets.trusted, do: accept}]}
transports:
  - name: authenticated
    smtp:
      auth:
        hosts: ["${env.MAIL_SMARTHOST:-localhost}"]
        user: "${env.MAIL_SMARTHOST_USER:-}"
        password: "${env.MAIL_SMARTHOST_PASSWORD:-}"
routers:
  - {name: authenticated, if: env.MAIL_SMARTHOST_USER != "", hosts: ["${env.MAIL_SMARTHOST:-localhost}"], transport: authenticated, tls: verify}
  - {name: smarthost, if: env.MAIL_SMARTHOST != "", hosts: ["${env.MAIL_SMARTHOST:-localhost}"]}
  - {name: internet, mx: {}, ignore_target_hosts: [private]}
next_hop_check: {interval: "${env.MAIL_CHECK:-15m}"}
keep: {free_disk: 500MB}
