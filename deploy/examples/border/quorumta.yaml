# An inbound gateway that filters internet mail and relays it to internal servers.
# It expects SpamAssassin and ClamAV on this machine. Edit hostname, postmaster and
# the tables: "domains" maps domains to servers, "people" lists valid recipients,
# and "headers" holds header checks.
#
# To generate the keys, run:
# quorumta init --dir /etc/quorumta --nodes 1 && chown -R quorumta: /etc/quorumta
node: n1
user: quorumta
cluster: {members: {n1: "127.0.0.1:7901"}, tls: {ca: n1/ca.pem, cert: n1/n1.pem, key: n1/n1.key}}
hostname: gate.orchard.example
postmaster: cellar@orchard.example
tls: {cert: n1/mx.pem, key: n1/mx.key}
# Mail from devices is repaired. List the servers that forward internet mail in nets.forwarders.
listeners: [{name: mx, address: ":25", tls: offer, bare_lf: inside, submission: {from: inside}, strict: forwarders}]
nets: {forwarders: [10.0.0.25], inside: [10.0.0.0/8, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, "::1", "fc00::/7", "fe80::/10"]}
lookups:
  - {name: domains, file: domains}
  - {name: people, file: people}
  - {name: headers, file: headers, form: patterns}
filters:
  - {name: spam, spamd: "127.0.0.1:783", if: '!(client.ip in nets.inside)', on_error: skip}
  - {name: virus, clamd: /run/clamav/clamd.ctl}     # mail is deferred while clamd is down
policy:
  authentication_results: '!(client.ip in nets.inside)'
  connect:
    - {name: pause, if: '!(client.ip in nets.inside)', delay: 2s}
  rcpt:
    - {name: inside, if: client.ip in nets.inside, do: accept}
    - {name: relaying, if: '!(rcpt.domain in lookups.domains)', do: reject}
    - {name: unknown, if: '!(rcpt in lookups.people)', do: reject, reply: "550 5.1.1 No such user: ${rcpt.local}"}
    - {name: no_answer, if: '!dns.takes_mail(sender.domain)', do: reject, reply: "550 5.1.8 ${sender.domain} does not accept mail"}
    - {name: rest, do: accept}
  content:
    - {name: virus, if: filters.virus.found != "", do: reject, reply: "554 5.7.1 Virus found: ${filters.virus.found}"}
    - {name: programs, if: 'parts.exists(p, p.extension in ["exe", "scr", "js", "vbs", "iso", "lnk"])', do: reject, reply: 554 5.7.1 Programs are not accepted as attachments}
    - {name: inside, if: client.ip in nets.inside, do: accept}
    - {name: headers, verdict: lookups.headers.find(fields)}
    - {name: spam, if: filters.spam.score >= 12, do: reject, reply: "554 5.7.1 This looks like spam: ${filters.spam.score}"}
    - {name: doubtful, if: 'filters.spam.score >= 5 || dmarc.result == "fail"', headers_remove: [X-Junk], headers_add: ["X-Junk: yes"]}
routers:
  - {name: behind, if: rcpt.domain in lookups.domains, hosts: ["${lookups.domains.find(rcpt.domain)}"]}
  - {name: internet, mx: {}, ignore_target_hosts: [inside]}
