# A null client that sends mail from local programs to authenticated smarthosts.
# Edit the host names and addresses below, and the tables: "senders" rewrites the
# senders of local accounts, and "aliases" forwards their mail. Put the smarthost
# password in smarthost.secret, mode 0600.
#
# To generate the keys, run:
# quorumta init --dir /etc/quorumta --nodes 1 && chown -R quorumta: /etc/quorumta
node: n1
user: quorumta
cluster: {members: {n1: "127.0.0.1:7901"}, tls: {ca: n1/ca.pem, cert: n1/n1.pem, key: n1/n1.key}}
hostname: loom4.mill.example
postmaster: admins@mill.example
nets: {host: [127.0.0.0/8, "::1"]}
listeners: [{name: host, address: "127.0.0.1:25", bare_lf: host, submission: {from: host, headers_remove: [Bcc, Resent-Bcc, X-PHP-*]}}]
limits: {message: 20MB}                 # the smarthosts' size limit
lookups: [{name: senders, file: senders}]
policy: {rcpt: [{name: host, if: client.ip in nets.host, do: accept}]}
rewrites:
  - {name: senders, to: lookups.senders.find(address), in: [envelope_from, from, reply_to, sender]}
  - {name: errors, if: address.domain in hostnames, to: '"admins@mill.example"', in: [envelope_from]}
transports: [{name: login, smtp: {auth: {user: loom4, password_file: smarthost.secret, hosts: [out1.mill.example, out2.mill.example]}}}]
routers:
  - {name: aliases, if: 'rcpt.domain in hostnames', redirect: {files: [aliases]}}
  - {name: accounts, if: 'rcpt.domain in hostnames', redirect: {data: '"admins@mill.example"'}}
  - {name: smarthosts, hosts: ["out1.mill.example:587", "out2.mill.example:587"], transport: login, tls: verify}
