# Generated from main.cf by quorumta import. docs/reference.md describes every key.
node: n1
hostname: mail.office.example
postmaster: postmaster@mail.office.example
limits: {message: 10240000}
retry:
  - {name: default, steps: [F 4000s 300s, F 5d 4000s]}
dsn: {warn_after: [], return: full, double_bounce: discard, return_edited: true}
nets:
  nobody: []
  mynetworks: [10.1.0.0/16, 127.0.0.0/8]
  machine: [127.0.0.1, "::1"]
  everyone: [0.0.0.0/0, "::/0"]
lists:
  mydestination: [office.example, localhost]
  relay_domains: [office.example, localhost, "*.office.example", "*.localhost"]
  mydestination2: [office.example, localhost, mail.office.example]
lookups:
  - {name: passwd, file: /etc/passwd, find: [address, local, "@domain"]}
  - {name: passwd2, file: /etc/passwd, find: [address, "@domain"]}
  - {name: nobody_has_this_file, file: /etc/postfix/nobody-has-this-file, find: [address, "@domain"], optional: true}
  - {name: generic, file: /etc/postfix/generic.regexp, form: patterns, optional: true}
  - {name: sasl_passwd, file: /etc/postfix/sasl_passwd, optional: true}
listeners:
  - {name: smtp, address: ":25", extensions: {SMTPUTF8: nobody}, bare_lf: mynetworks, submission: {from: mynetworks, headers_from: machine}}
policy:
  rcpt:
    - name: recipient
      verdict: 'rcpt.address.matches("(?i)^noreply@") ? "550 Nobody reads this" : rcpt.address.matches("(?i)^(.*)-old@") ? rcpt.address.replaceMatches("(?s)^.*?(?:(?i)^(.*)-old@).*$", "REJECT Write to $1") : ""'
      final: false
    - name: relay
      if: "!(client.ip in nets.mynetworks) && !(message.application in applications) && !(rcpt.domain in lists.mydestination || rcpt.domain in lists.relay_domains)"
      do: reject
      reply: 554 5.7.1 Relay access denied
    - name: unknown local recipient
      if: 'rcpt.domain in lists.mydestination && !(rcpt.local.lowerAscii() in ["postmaster", "mailer-daemon"]) && !((rcpt.domain in lists.mydestination2 ? lookups.passwd.find(rcpt) : lookups.passwd2.find(rcpt)) != "" || lookups.nobody_has_this_file.find(rcpt) != "" || (rcpt.address == "boss@office.example" ? "ceo@office.example" : "") != "")'
      do: reject
      reply: 550 5.1.1 User unknown in local recipient table
    - {name: rest, do: accept}
  content:
    - {name: dropped headers, headers_remove: [bcc, content-length, resent-bcc, return-path]}
rewrites:
  - {name: canonical, to: 'address.address == "boss@office.example" ? "ceo@office.example" : ""', repeat: true, in: [envelope_from, envelope_to]}
  - name: canonical headers
    if: client.ip in nets.machine || !(client.ip in nets.everyone)
    to: 'address.address == "boss@office.example" ? "ceo@office.example" : ""'
    repeat: true
    in: [from, sender, reply_to, errors_to, disposition_notification_to, return_receipt_to, mail_followup_to, return_path, to, cc, bcc, apparently_to]
  - name: generic
    to: 'lookups.generic.find(address).replaceMatches("^[^@]+$", "$0@mail.office.example")'
    in: [headers, envelope_from, envelope_to, apparently_to, errors_to, disposition_notification_to, return_receipt_to, mail_followup_to, return_path]
    transports: [smtp]
transports:
  - name: smtp
    smtp:
      auth:
        hosts: [smtp.provider.example:587/mx]
        user: '${lookups.sasl_passwd.get(site.hosts + ["smtp.provider.example:submission"]).split(":", 2)[0]}'
        password: '${lookups.sasl_passwd.get(site.hosts + ["smtp.provider.example:submission"]).split(":", 2)[1]}'
        over: tls
        optional: true
        per_host: true
  - {name: mailboxes, lmtp: {socket: /var/spool/postfix/private/dovecot-lmtp}}
# If you change a router's hosts, also update transports[].smtp.auth and the router's address_data, if any.
# They select the password, so the new host may otherwise receive none, or the password of the old one.
routers:
  - name: aliases
    if: rcpt.domain in lists.mydestination
    redirect: {files: [/etc/postfix/nobody-has-this-file], qualify_domain: mail.office.example, rewrite: false}
    redirect_router: forwarded
  - {name: relayhost, if: "!(rcpt.domain in lists.mydestination)", hosts: [smtp.provider.example:587/mx], tls: require}
  - name: forwarded
    if: "!(rcpt.domain in lists.mydestination)"
    redirect: {data: rcpt.address}
    headers_add: ['"Delivered-To: " + rcpt.history.filter(a, !(a.router in ["aliases", "nested_aliases"]))[0].address.lowerAscii()']
  - name: nested_aliases
    if: rcpt.domain in lists.mydestination
    redirect: {files: [/etc/postfix/nobody-has-this-file], qualify_domain: mail.office.example, rewrite: false}
    redirect_router: forwarded
  - {name: mailboxes, if: rcpt.domain in lists.mydestination, accept: mailboxes}
