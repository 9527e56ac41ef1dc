# Generated from exim4.conf by quorumta import. docs/reference.md describes every key.
node: n1
hostname: mx.hoster.example
postmaster: postmaster@mx.hoster.example
tls: {cert: /etc/exim4/exim.pem, key: /etc/exim4/exim.pem}
retry_limits: {per_message: false}
limits: {message: 25MB}
retry:
  - {name: retry 98, if: 'rcpt.domain == "hoster.example"', steps: [F 1h 5m]}
  - {name: retry 99, steps: [F 2h 15m, G 16h 1h 1.5, F 4d 6h]}
dsn: {warn_after: [24h], return: full, max_body: 100KB, double_bounce: freeze, return_edited: true}
nets:
  hosts: [203.0.113.0/24]
  relay_from: [127.0.0.1, "::1", 192.0.2.0/24]
  hosts2: []
  everyone: [0.0.0.0/0, "::/0"]
  ignored: [0.0.0.0, 127.0.0.0/8]
lists: {relay_to: [partner.example, "*.partner.example"]}
lookups:
  - {name: passwd, file: /etc/exim4/passwd, optional: true}
  - {name: domains, file: /etc/exim4/domains, optional: true}
  - {name: blocked, file: /etc/exim4/blocked, optional: true}
  - {name: aliases, file: /etc/exim4/aliases, find: [address, "@domain", "*"], optional: true}
  - {name: boxes, file: /etc/exim4/boxes, optional: true}
logins:
  - {name: staff, password: lookups.passwd.get(login)}
listeners:
  - name: port25
    address: ":25"
    tls: offer
    bare_lf: everyone
    logins: [staff]
    plaintext_logins: everyone
    submission: {from: relay_from, headers_remove: []}
  - {name: port465, address: ":465", tls: implicit, bare_lf: everyone, logins: [staff], submission: {from: relay_from, headers_remove: []}}
  - name: port587
    address: ":587"
    tls: offer
    bare_lf: everyone
    logins: [staff]
    plaintext_logins: everyone
    submission: {from: relay_from, headers_remove: []}
policy:
  connect:
    - {name: drop 28, if: client.ip in nets.hosts, do: reject, reply: 550 5.7.1 Too many of you}
  rcpt:
    - {name: deny 33, if: 'sender.domain == "spam.example" || sender.address.matches("(?i)^bounce-[0-9]+@")', do: reject}
    - name: deny 38
      if: '(rcpt.domain == "mx.hoster.example" || lookups.domains.get(rcpt.domain, "?") != "?") && (rcpt.local.matches("(?i)^[.]") || rcpt.local.matches("(?i)^.*[@%!/|]"))'
      do: reject
      reply: 550 5.7.1 Restricted characters in address
    - name: accept 41
      if: 'rcpt.local == "postmaster" && (rcpt.domain == "mx.hoster.example" || lookups.domains.get(rcpt.domain, "?") != "?")'
      do: accept
    - {name: require 43, if: "!sender.known", do: reject, reply: 550 5.7.1 Your domain takes no mail}
    - {name: accept 45, if: client.ip in nets.relay_from, do: accept}
    - {name: applications, if: 'message.application in applications && client.login == ""', do: accept}
    - {name: accept 47, if: 'client.login != ""', do: accept}
    - name: deny 49
      if: '(dnsbl("zen.example", client.ip) != "" || dnsbl("black.example", client.ip) != "") && !(client.ip in nets.hosts2)'
      do: reject
    - {name: deny 53, if: 'lookups.blocked.get(sender.address, "?") != "?"', do: reject}
    - name: require 55
      if: '!(rcpt.domain == "mx.hoster.example" || lookups.domains.get(rcpt.domain, "?") != "?" || rcpt.domain in lists.relay_to)'
      do: reject
      reply: 550 5.7.1 relay not permitted
    - {name: deny 57, do: defer, reply: 451 4.7.1 Try again later}
    - {name: recipient 58, verdict: rcpt.refusal}
    - {name: accept 59, do: accept}
  content:
    - {name: dropped headers, headers_remove: [Return-Path, Envelope-To, Delivery-Date]}
    - {name: sender of submissions, if: client.ip in nets.relay_from, headers_remove: [Sender]}
rewrites:
  - {name: rewrite 103, if: 'address.domain == "old.example"', to: 'address.local + "@hoster.example"', in: [envelope, headers]}
transports:
  - {name: remote_smtp, smtp: {source: '"192.0.2.7"'}}
  - {name: dovecot, lmtp: {socket: /run/dovecot/lmtp}}
routers:
  - name: remote
    if: '!(rcpt.domain == "mx.hoster.example" || lookups.domains.get(rcpt.domain, "?") != "?")'
    mx: {}
    more: false
    ignore_target_hosts: [ignored]
    transport: remote_smtp
  - {name: aliases, suffix: [+*], suffix_optional: true, redirect: {data: lookups.aliases.find(rcpt), qualify_domain: mx.hoster.example}}
  - {name: boxes, if: 'lookups.boxes.get(rcpt.address, "?") != "?"', accept: dovecot}
