# A relay for containerized applications, configured by environment variables:
#   RELAY_NAME      host name
#   RELAY_ADMIN     postmaster address
#   RELAY_NETS      networks that may relay, without the gateway and the container's own address
#   RELAY_LOGINS    users who may relay, as "shop=password till=password"
#   RELAY_SENDERS   permitted sender domains
#   RELAY_PROVIDER  smarthost, as host:port
#   RELAY_USER      user name at the smarthost
#   RELAY_SECRET    file with the smarthost password, with mode 0600 and the owner 7900
#   RELAY_SIZE      maximum message size (default 20MB)
# Mount this directory as /config in the image (docs/containers.md), which generates the keys.
# For ports 25 and 587, Podman needs --sysctl net.ipv4.ip_unprivileged_port_start=0.
node: n1
cluster: {members: {n1: "127.0.0.1:7901"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
tls: {cert: mx.pem, key: mx.key}
admin: {metrics: "127.0.0.1:9125"}   # for the health check of the image
hostname: "${env.RELAY_NAME}"
postmaster: "${env.RELAY_ADMIN}"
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
