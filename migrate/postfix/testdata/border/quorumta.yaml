# Generated from main.cf by quorumta import. docs/reference.md describes every key.
node: n1
hostname: border.uni.example
postmaster: postmaster@uni.example
tls: {cert: /etc/ssl/border.pem, key: /etc/ssl/border.key}
limits: {message: 30000000}
retry:
  - {name: default, steps: [F 4000s 300s, F 3d 4000s]}
dsn: {warn_after: [6h], return: full, warn_if: true, double_bounce: discard, return_edited: true}
nets:
  mynetworks: [192.0.2.0/24, "2001:db8:7::/48"]
  machine: [127.0.0.1, "::1"]
  everyone: [0.0.0.0/0, "::/0"]
lists:
  virtual_alias_domains: [alumni.example]
  relay_domains: [uni.example, library.example, "*.uni.example", "*.library.example"]
  masquerade_exceptions: [root]
lookups:
  - {name: senders, file: /etc/postfix/senders, find: [address, plain, domain, parents, local@], optional: true}
  - {name: odd, file: /etc/postfix/odd.cidr, form: nets, optional: true}
  - {name: alumni, file: /etc/postfix/alumni, find: [address, plain, "@domain"], optional: true}
  - {name: people, file: /etc/postfix/people, find: [address, plain, "@domain"], optional: true}
  - {name: alumni2, file: /etc/postfix/alumni, find: [address, plain], optional: true}
  - {name: alumni3, file: /etc/postfix/alumni, optional: true}
  - {name: transport, file: /etc/postfix/transport, find: [address, plain, domain, .parents, "*"], optional: true}
logins:
  - {name: dovecot, dovecot: /var/spool/postfix/private/auth, exact_names: true}
listeners:
  - {name: smtp, address: ":25", tls: offer, bare_lf: mynetworks, submission: {from: mynetworks, headers_from: machine, domain: uni.example}}
  - name: submission
    address: ":587"
    tls: require
    logins: [dovecot]
    bare_lf: mynetworks
    submission: {from: mynetworks, headers_from: machine, domain: uni.example}
filters:
  - {name: opendkim, milter: 127.0.0.1:8891}
  - {name: clamav, milter: /var/spool/postfix/clamav/milter.ctl, on_error: skip, timeout: 60s, if: 'client.listener == "smtp"'}
policy:
  rcpt:
    - name: non-FQDN HELO (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications) && (!client.helo.contains(".") && !client.helo.startsWith("[") || isIP(client.helo))'
      do: reject
      reply: 504 5.5.2 The HELO name must be fully qualified
    - name: "sender's domain (smtp)"
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications) && !(sender.domain in lists.virtual_alias_domains) && !dns.takes_mail(sender.domain)'
      do: reject
      reply: "550 5.1.8 Sender domain ${sender.domain} does not exist or does not accept mail"
    - name: sender (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications)'
      verdict: lookups.senders.find(sender)
      final: false
    - name: relay (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications && client.login == "") && client.login == "" && !(rcpt.domain in lists.virtual_alias_domains || rcpt.domain in lists.relay_domains)'
      do: defer
      reply: 454 4.7.1 Relay access denied
    - name: client without a name (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications) && client.name == ""'
      do: defer
      reply: "450 4.7.25 ${client.ip} has no verified reverse DNS name"
    - name: client (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications)'
      verdict: lookups.odd.find(client.ip)
      final: false
    - name: zen.example (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications) && !lookups.odd.find(client.ip).matches(r"(?i)^(ok|permit)\b") && dnsbl("zen.example", client.ip) != ""'
      do: reject
      reply: "554 5.7.1 ${client.ip} is listed at zen.example"
    - name: new.example (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications) && !lookups.odd.find(client.ip).matches(r"(?i)^(ok|permit)\b") && dnsbl("new.example", client.ip) != ""'
      do: reject
      reply: "554 5.7.1 ${client.ip} is listed at new.example"
      dry_run: true
    - name: multi-recipient bounce (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications) && !lookups.odd.find(client.ip).matches(r"(?i)^(ok|permit)\b") && sender.address == "" && message.recipients > 0'
      do: reject
      reply: 550 5.5.3 A bounce must have exactly one recipient
    - name: policy service (smtp)
      if: 'client.listener == "smtp" && !(client.ip in nets.mynetworks) && !(message.application in applications) && !lookups.odd.find(client.ip).matches(r"(?i)^(ok|permit)\b")'
      verdict: 'policy_service("127.0.0.1:10023")'
      final: false
    - name: unknown (smtp)
      if: 'client.listener == "smtp" && rcpt.domain in lists.virtual_alias_domains && lookups.alumni.find(rcpt) == ""'
      verdict: rcpt.refusal
    - name: unknown relay recipient (smtp)
      if: 'client.listener == "smtp" && rcpt.domain in lists.relay_domains && !(lookups.people.find(rcpt) != "" || lookups.alumni.find(rcpt) != "")'
      do: reject
      reply: 550 5.1.1 User unknown in relay recipient table
    - {name: rest (smtp), if: 'client.listener == "smtp"', do: accept}
    - name: non-FQDN HELO (submission)
      if: 'client.listener == "submission" && !(client.ip in nets.mynetworks) && !(message.application in applications) && (!client.helo.contains(".") && !client.helo.startsWith("[") || isIP(client.helo))'
      do: reject
      reply: 504 5.5.2 The HELO name must be fully qualified
    - name: "sender's domain (submission)"
      if: 'client.listener == "submission" && !(client.ip in nets.mynetworks) && !(message.application in applications) && !(sender.domain in lists.virtual_alias_domains) && !dns.takes_mail(sender.domain)'
      do: reject
      reply: "550 5.1.8 Sender domain ${sender.domain} does not exist or does not accept mail"
    - name: sender (submission)
      if: 'client.listener == "submission" && !(client.ip in nets.mynetworks) && !(message.application in applications)'
      verdict: lookups.senders.find(sender)
      final: false
    - name: unknown (submission)
      if: 'client.listener == "submission" && rcpt.domain in lists.virtual_alias_domains && lookups.alumni.find(rcpt) == ""'
      verdict: rcpt.refusal
    - name: unknown relay recipient (submission)
      if: 'client.listener == "submission" && rcpt.domain in lists.relay_domains && !(lookups.people.find(rcpt) != "" || lookups.alumni.find(rcpt) != "")'
      do: reject
      reply: 550 5.1.1 User unknown in relay recipient table
    - {name: logins (submission), if: 'client.listener == "submission" && client.login != ""', do: accept}
    - {name: reject (submission), if: 'client.listener == "submission"', do: reject, reply: 554 5.7.1 Access denied}
  content:
    - {name: dropped headers, headers_remove: [bcc, content-length, resent-bcc, return-path]}
    - name: header
      if: '(fields + message.attached_fields).exists(f, f.matches("(?i)^Subject: .*casino"))'
      do: reject
      reply: 550 5.7.1 We do not gamble
header_edits:
  - {name: header 1, if: "!message.report", match: [/^X-Mailer:/], do: remove}
rewrites:
  - {name: bounce author, if: 'message.report && address.local == "MAILER-DAEMON"', to: '"@uni.example"', in: [from]}
  - name: masquerade
    if: 'address.domain.endsWith(".uni.example") && !(address.local in lists.masquerade_exceptions)'
    to: 'address.local + "@uni.example"'
    in: [envelope_from]
  - name: masquerade headers
    if: 'address.domain.endsWith(".uni.example") && !(address.local in lists.masquerade_exceptions) && (client.ip in nets.machine || !(client.ip in nets.everyone))'
    to: 'address.local + "@uni.example"'
    in: [from, sender, reply_to, errors_to, disposition_notification_to, return_receipt_to, mail_followup_to, return_path, to, cc, bcc, apparently_to]
routers:
  - name: virtual
    redirect:
      data: 'rcpt.local.matches("^[^+]+[+][A-Za-z0-9_.=+-]+$") && lookups.alumni3.get(rcpt.address) == "" && lookups.alumni2.find(rcpt) != "" ? lookups.alumni2.find(rcpt).replaceMatches(r"(^|[,\s])([^@,\s]+)", "$1$2" + rcpt.local.replaceMatches("^[^+]+", "")) : lookups.alumni.find(rcpt)'
      qualify_domain: uni.example
  - name: unknown_virtual_alias
    if: rcpt.domain in lists.virtual_alias_domains
    redirect: {data: '":fail: 550 5.1.1 User unknown in virtual alias table"'}
  - {name: transport, hosts: ['${lookups.transport.find(rcpt).replaceMatches("^[^:]+$", "$0:")}']}
  - {name: internet, mx: {}}
