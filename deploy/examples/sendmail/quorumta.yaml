# A relay that reads existing Sendmail tables unchanged. Put them next to this file
# and edit the domain names below. Changes to a table take effect immediately,
# without makemap.
#
# To generate the keys, run:
# quorumta init --dir /etc/quorumta --nodes 1 && chown -R quorumta: /etc/quorumta
node: n1
user: quorumta
cluster: {members: {n1: "127.0.0.1:7901"}, tls: {ca: n1/ca.pem, cert: n1/n1.pem, key: n1/n1.key}}
hostname: hub.quay.example
postmaster: noc@quay.example
# Mail from nets.devices is repaired. List the networks that "access" lets relay there, except
# servers that forward internet mail.
listeners: [{name: mx, address: ":25", bare_lf: devices, submission: {from: devices}}]
nets: {devices: [10.30.0.0/16], inside: [10.0.0.0/8, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, "::1", "fc00::/7", "fe80::/10"]}
lists: {local: {file: local-host-names}}
lookups:
  - {name: relayed, file: relay-domains, subdomains: true}
  - {name: clients, file: access, tag: "Connect:", subdomains: true}
  - {name: senders, file: access, tag: "From:", subdomains: true}
  - {name: recipients, file: access, tag: "To:", subdomains: true}
  - {name: pauses, file: access, tag: "GreetPause:"}
  - {name: mailertable, file: mailertable}
  - {name: virtusertable, file: virtusertable}
  - {name: genericstable, file: genericstable}
policy:
  connect:
    - {name: greet_pause, if: client.ip in lookups.pauses, delay: "${lookups.pauses.find(client.ip)}ms"}
  rcpt:
    - {name: sender, verdict: lookups.senders.find(sender)}
    - {name: recipient, if: 'lookups.recipients.find(rcpt) != "RELAY"', verdict: lookups.recipients.find(rcpt)}
    # RELAY accepts and skips later rules. A client whose address is listed does not wait for reverse DNS.
    - {name: client, verdict: 'client.ip in lookups.clients ? lookups.clients.find(client.ip) : lookups.clients.find(client.name)'}
    - {name: relaying, if: '!(rcpt.domain in lists.local || rcpt.domain in lookups.relayed || lookups.recipients.find(rcpt) == "RELAY")', do: reject}
    - {name: sender_domain, if: 'lookups.senders.find(sender) != "OK" && !dns.takes_mail(sender.domain)', do: reject, reply: "553 5.1.8 Sender domain ${sender.domain} does not accept mail"}
    - {name: unknown, verdict: rcpt.refusal}
    - {name: rest, do: accept}
rewrites:       # try the full address, then the local part
  - {name: genericstable, if: 'address.domain.endsWith("quay.example")', to: 'lookups.genericstable.find([address, address.local])', in: [envelope_from, from, reply_to, sender]}
routers:
  - {name: virtual, if: rcpt.domain in lists.local, redirect: {lookups: [virtusertable], qualify_domain: hub.quay.example}}
  - {name: aliases, if: rcpt.domain in hostnames, redirect: {files: [aliases]}}
  - {name: table, hosts: ["${lookups.mailertable.find(rcpt)}"]}
  - {name: internet, if: '!(rcpt.domain in lists.local)', mx: {}, ignore_target_hosts: [inside]}
