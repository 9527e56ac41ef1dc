# A two-way gateway between the internet and internal servers. It passes all mail
# through a milter and greylists unknown clients. Edit hostname, postmaster, the
# outbound relay and the tables: "ours" (relay domains), "servers" (internal
# networks), "clients" and "senders" (access tables), and "routes" (next hops).
#
# To generate the keys, run:
# quorumta init --dir /etc/quorumta --nodes 1 && chown -R quorumta: /etc/quorumta
node: n1
user: quorumta
cluster: {members: {n1: "127.0.0.1:7901"}, tls: {ca: n1/ca.pem, cert: n1/n1.pem, key: n1/n1.key}}
hostname: lock.canal.example
postmaster: harbour@canal.example
nets: {servers: {file: servers}, forwarders: [10.8.0.25]}
lists: {ours: {file: ours}}
lookups:
  - {name: clients, file: clients, form: nets}
  - {name: senders, file: senders, form: patterns}
  - {name: routes, file: routes}
# Mail from devices is repaired. List the servers that forward internet mail in nets.forwarders.
listeners: [{name: mx, address: ":25", bare_lf: servers, submission: {from: servers}, strict: forwarders, extensions: {DSN: servers}}]
rates:
  - {name: strangers, if: '!(client.ip in nets.servers)', per: client.ip, connections: 30/1m, messages: 60/1m}
filters:
  - {name: look, milter: "127.0.0.1:8891", on_error: skip}     # quarantined mail is put on hold
policy:
  rcpt:
    - {name: servers, if: client.ip in nets.servers, do: accept}
    - {name: relaying, if: '!(rcpt.domain in lists.ours)', do: reject}
    - {name: clients, verdict: lookups.clients.find(client.ip)}
    - {name: senders, verdict: lookups.senders.find(sender)}
    - {name: again, if: '!(client.ip in lookups.clients)', greylist: 5m}
    - {name: rest, do: accept}
routers:
  - {name: table, hosts: ["${lookups.routes.find(rcpt)}"]}
  - {name: outside, if: '!(rcpt.domain in lists.ours)', hosts: [out.provider.example]}
