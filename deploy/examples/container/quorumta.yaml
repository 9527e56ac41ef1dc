# A relay for containerized applications, configured by environment variables:
#   RELAY_NAME      host name
#   RELAY_ADMIN     postmaster address
#   RELAY_NETS      networks that may relay
#   RELAY_LOGINS    users who may relay, as "shop=password till=password"
#   RELAY_SENDERS   permitted sender domains
#   RELAY_PROVIDER  smarthost, as host:port
#   RELAY_USER      user name at the smarthost
#   RELAY_SECRET    file with the smarthost password, mode 0600
#   RELAY_SIZE      maximum message size (default 20MB)
# Mount /etc/quorumta as a volume.
#
# To generate the keys, run:
# quorumta init --dir /etc/quorumta --nodes 1 && chown -R quorumta: /etc/quorumta
node: n1
user: quorumta
cluster: {members: {n1: "127.0.0.1:7901"}, tls: {ca: n1/ca.pem, cert: n1/n1.pem, key: n1/n1.key}}
tls: {cert: n1/mx.pem, key: n1/mx.key}
hostname: "${env.RELAY_NAME}"
postmaster: "${env.RELAY_ADMIN}"
next_hop_check: {interval: 15m}
keep: {failed: 7d}
nets: {apps: "${env.RELAY_NETS}"}
lists: {senders: "${env.RELAY_SENDERS}"}
lookups: [{name: apps, pairs: "${env.RELAY_LOGINS:-}"}]
logins: [{name: apps, password: lookups.apps.get(login), plain: true}]
listeners:
  - {name: inside, address: ":25", bare_lf: apps, submission: {from: apps, hide_client: true, headers_remove: [Received, Bcc, Resent-Bcc, X-Originating-IP]}}
  - {name: logins, address: ":587", tls: require, logins: [apps], bare_lf: apps, submission: {hide_client: true, headers_remove: [Received, Bcc, Resent-Bcc, X-Originating-IP]}}
limits: {message: "${env.RELAY_SIZE:-20MB}"}
policy:
  rcpt:
    - {name: strangers, if: '!(client.ip in nets.apps) && client.login == ""', do: reject}
    - {name: senders, if: '!(sender.domain in lists.senders)', do: reject, reply: "550 5.7.1 ${sender.domain} is not in RELAY_SENDERS"}
    - {name: nowhere, if: '!dns.takes_mail(rcpt.domain)', do: reject, reply: "550 5.1.2 ${rcpt.domain} does not accept mail"}
    - {name: rest, do: accept}
transports: [{name: provider, smtp: {auth: {hosts: ["${env.RELAY_PROVIDER}"], user: "${env.RELAY_USER}", password_file: "${env.RELAY_SECRET}"}}}]
routers: [{name: provider, hosts: ["${env.RELAY_PROVIDER}"], transport: provider, tls: verify}]
