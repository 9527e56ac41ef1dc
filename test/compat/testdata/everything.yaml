# Every key of the configuration, with each word that a key may have.
node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
data: data
cluster:
  listen: 10.0.0.1:7900
  members: {n1: "10.0.0.1:7900", n2: "10.0.0.2:7900", n3: "10.0.0.3:7900"}
  tls: {ca: cert.pem, cert: cert.pem, key: key.pem, ca_key: key.pem}
  shards: 4
  replicas: 5
  log_keep: 2GB
  heartbeat: 2s
admin: {socket: admin.sock, listen: "10.0.0.1:7980", metrics: "127.0.0.1:9125"}
nets:
  trusted: [127.0.0.0/8, "::1", 10.20.0.0/16]
  balancers: [10.0.0.250]
  local: [127.0.0.0/8, 10.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, "::1", "fe80::/10", "fc00::/7"]
lists:
  ours: [corp.example, "*.corp.example"]
  old: [old.example]
tls: {cert: cert.pem, key: key.pem}
certificates:
  - {name: partners, cert: cert.pem, key: key.pem}
listeners:
  - {name: mx, address: ":25", tls: offer, proxy: balancers}
  - name: inside
    open_relay: true
    fallback_queue: balancers
    address: "10.0.0.1:587"
    tls: require
    certificate: partners
    priority: trusted
    future_release: {from: trusted, max: 30d}
    deliver_by: {from: trusted, min: 10m}
  - {name: tls, address: ":465", tls: implicit}
  - {name: plain, address: "127.0.0.1:2525", tls: off}
limits: {message: 60MB, recipients: 900, connections: 3000, per_client: 60, received: 40}
policy:
  rcpt:
    - {name: inside, if: client.ip in nets.trusted, do: accept}
    - {name: trap, if: rcpt.local == "trap", do: reject, reply: 550 5.7.1 no}
    - {name: slow, if: 'client.helo == "" || client.listener == "tls" && client.tls', do: defer, reply: 450 4.7.1 later}
    - name: functions
      if: >-
        rcpt.address.matches("^[a-z]+@") && rcpt.local.startsWith("a") && rcpt.domain.endsWith("e") && rcpt.local.contains("b")
        && rcpt.domain.split(".").exists(x, x == "corp") && rcpt.domain.split(".").all(x, size(x) < 64) && [1, 2].exists_one(x, x == 1)
        && ["b", "a"].filter(x, x != "b").map(x, x + "c").join("-") == "ac" && rcpt.local.replace("a", "b").substring(0, 1).upperAscii() == "B"
        && rcpt.local.indexOf("a") == 0 && rcpt.local.lastIndexOf("a") == 0 && " a ".trim() == "a" && rcpt.local.charAt(0) == "a" && "ab".reverse() == "ba"
        && "%s-%d".format(["a", 1]) == "a-1" && string(int("3") + 1) == "4" && double("1.5") > 1.0 && !("c" in {"a": 1}) && (true ? 1 : 2) == 1
        && isIP("10.0.0.1") && ip("10.0.0.1").family() == 4 && cidr("10.0.0.0/8").containsIP("10.0.0.1") && client.ip.isLoopback()
        && duration("1h") > duration("1m") && timestamp("2026-01-01T00:00:00Z").getFullYear() == 2026 && b"a" == bytes("a")
      do: accept
    - {name: inbound, if: 'rcpt.domain in lists.ours && client.name != "x" && client.login == "" && sender.address.size() < 100', do: accept}
priorities:
  - {name: urgent, if: 'header["Importance"].lowerAscii() == "high" && message.size < 100000', priority: 4}
  - {name: mailings, if: '"list-id" in header || message.recipients > 100', priority: -3}
lookups:
  - {name: aliases, sql: {driver: postgres, dsn_file: postgres.dsn, query: "select goto from alias where address = $1"}}
  - {name: mailboxes, timeout: 3s, keep: 2m, keep_missing: 1m, connections: 3, sql: {driver: mysql, dsn_file: mysql.dsn, query: "select goto from alias where local = ? and domain = ?", args: [local, domain]}}
  - {name: local, sql: {driver: sqlite, dsn: /etc/aliases.db, query: "select goto from alias where address = ?", args: [key]}}
  - name: people
    ldap:
      servers: ["ldap://ldap1.corp.example"]
      starttls: true
      ca: cert.pem
      bind_dn: cn=relay,dc=corp,dc=example
      password_file: secrets
      base: ou=people,dc=corp,dc=example
      scope: one
      filter: "(&(objectClass=inetOrgPerson)(mail=%s))"
      attributes: [mailForwardingAddress]
pools:
  - name: mill
    addresses:
      - {name: a, source: [192.0.2.10, "2001:db8::10"], helo: out10.example.com, weight: 3}
      - {name: b, source: [192.0.2.11], nodes: [n1, n2]}
transports:
  - {name: dovecot, lmtp: {socket: /run/dovecot/lmtp}}
  - {name: boxes, lmtp: {}}
  - {name: nowhere, discard: {}}
  - name: files
    maildir: {path: '"/srv/mail/" + rcpt.domain + "/" + rcpt.local', user: nobody, quota: 1GB, quota_messages: 1000}
  - name: archive
    pipe:
      command: [/bin/cat, --, "${rcpt.address}", "${sender.address}", "${rcpt.data}"]
      user: "nobody:nogroup"
      timeout: 10m
      output: 20KB
      temporary: [75, 73]
      processes: 4
      environment: {LIST: all}
  - name: hook
    http: {url: "https://hooks.example/mail/${rcpt.local}", headers: {Authorization: Bearer sesame, X-For: "${rcpt.address}"}, timeout: 10s, ca: cert.pem}
  - name: partner
    smtp:
      auth:
        - {user: relay@corp.example, password_file: secrets, mechanisms: [SCRAM-SHA-256, PLAIN], if: rcpt.domain == "partner.example", over: verified}
        - {user: relay, token_file: secrets}
      tls: {cert: cert.pem, key: key.pem, ca: cert.pem, min: "1.2", ciphers: [TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]}
      helo: '"out.example.com"'
      source: '"192.0.2.12"'
      ip: "4"
      keepalive: false
      multi_domain: false
      long_lines: refuse
      eight_bit: try
      max_rcpt: 20
      connection_max_messages: 50
      timeouts: {connect: 20s, greeting: 1m, hello: 2m, tls: 30s, mail: 3m, rcpt: 4m, data: 90s, block: 5m, dot: 12m}
  - name: mailings
    smtp:
      pool: '"mill"'
      ip: prefer4
  - {name: leaving, smtp: {ip: any, long_lines: leave, eight_bit: leave}}
  - {name: refusing, smtp: {ip: "6", long_lines: repair, eight_bit: refuse}}
  - {name: converting, smtp: {ip: prefer6, eight_bit: convert}}
  - name: around
    smtp:
      socks:
        - {address: "10.0.0.9:1080", user: relay, password_file: secrets, weight: 2}
        - {address: "10.0.0.10:1080"}
  - name: shown
    smtp:
      proxy: {server: "10.0.0.11:25", version: 2}
routers:
  - {name: journal, if: rcpt.domain in lists.ours, copy: '"journal@archive.example"'}
  - name: aliases
    if: rcpt.domain in lists.ours
    suffix: ["+*"]
    suffix_optional: true
    prefix: [owner-]
    prefix_optional: true
    redirect: {files: [aliases], key: rcpt.local, qualify_domain: corp.example, rewrite: false, pipe_transport: archive, file_transport: files}
    redirect_router: staff
  - name: list
    if: rcpt.address == "staff@corp.example"
    redirect: {data: '":include:/etc/lists/staff"'}
    errors_to: '"owner-staff@corp.example"'
    headers_add: ['"List-Id: <staff.corp.example>"']
    headers_remove: [X-Internal, "X-Spam-*"]
    address_data: '"staff"'
  - {name: people, redirect: {lookups: [aliases, people]}}
  - {name: staff, if: rcpt.domain in lists.ours, accept: dovecot, more: false}
  - name: partner
    if: 'rcpt.domain == "partner.example" && header["X-Team"] == ""'
    hosts: ["mx.partner.example:587", [mx1.partner.example, "[::1]:26"], partner.example/mx]
    fallback: [mx.backup.example]
    transport: partner
    tls: verify
    trace: true
    self: fail
    host_find_failed: pass
    pass_router: internet
    pass_on_timeout: true
  - {name: secure, if: rcpt.domain == "secure.example", mx: {}, tls: require, dane: require, mta_sts: off, self: decline}
  - {name: free, if: rcpt.domain == "free.example", hosts: [mail.free.example], tls: off, dane: off}
  - {name: first, if: rcpt.domain == "first.example", hosts: [mail.first.example], host_find_failed: fail, self: pass, mta_sts: off}
  - {name: second, if: rcpt.domain == "second.example", hosts: [mail.second.example], host_find_failed: defer}
  - {name: odd, if: rcpt.domain == "odd.example", hosts: [mail.odd.example], tls: try, dane: on, host_find_failed: decline, self: defer}
  - name: internet
    mx: {check_srv: smtp, check_secondary_mx: false, mx_domains: [old], mx_fail_domains: [old], fail_defer_domains: [old]}
    mta_sts: on
    ignore_target_hosts: [local]
    transport: mailings
sites:
  - {name: big, if: 'site.hosts.exists(h, h.endsWith(".big.example")) && site.key != "" && router == "internet"', connections: 10, per_node: 5, messages_per_minute: 100, messages_per_hour: 4000, recipients_per_minute: 300}
  - name: partner
    if: rcpt.domain == "partner.example"
    messages_per_connection: 20
    recipients_per_message: 50
    replies:
      - {match: "^421 .*too many", do: connections, to: 2, for: 10m}
      - {match: "^4.. 4.7.28", do: slow, factor: 0.25, for: 1h}
      - {match: "blocked until", do: suspend, for: 30m}
      - {match: "blocklist", do: pool, pool: mill, for: 1d}
  - {name: out, if: site.address == "192.0.2.10", per: address, messages_per_minute: 50}
retry:
  - {name: no-such-host, errors: [lookup], if: rcpt.domain in lists.old, steps: []}
  - {name: greylisting, errors: [rcpt_450, rcpt_4xx], steps: [F 1h 5m, F 1d 1h]}
  - {name: full, errors: [quota_30d, quota], steps: []}
  - {name: reports, if: 'sender.address == ""', steps: [F 2h 30m, F 2d 6h], warn_after: []}
  - {name: random, errors: [timeout, refused], steps: [H 1d 1h 1.5, F 2d 6h], warn_after: [2h]}
  - {name: default, steps: [F 2h 15m, G 16h 1h 1.5, F 4d 6h]}
retry_limits: {interval: 12h, remember: 5d, per_sender: false, per_message: true, delay_after_cutoff: false}
dsn:
  warn_after: [4h, 8h, 1d]
  warn_if: '!message.bulk'
  return: full
  max_body: 60KB
  templates: reports
  language:
    - {name: ours, if: sender.domain == "corp.example", use: de}
  copy_to: postmaster@corp.example
  double_bounce: freeze
  suppress:
    - {name: spam, if: '"x-spam-flag" in header || sender.domain in lists.old'}
freeze: {auto_thaw: 1d, timeout_frozen_after: 20d, ignore_bounce_errors_after: 2d}
rewrites:
  - {name: keep, if: address.address == "list@old.example", stop: true}
  - {name: canonical, if: address.domain in lists.old, to: 'address.local + "@new.example"', repeat: true}
  - {name: boss, if: address.address == "boss@corp.example", to: '"\"The Boss\" <ceo@corp.example>"', in: [from, sender, reply_to, to, cc, bcc], whole: true}
  - {name: envelope, if: address.local == "a", to: '"b@corp.example"', in: [envelope_from, envelope_to, smtp]}
  - {name: groups, if: address.local == "c", to: '"d@corp.example"', in: [headers, envelope]}
dkim:
  - {name: rsa, if: 'message.report || client.ip in nets.trusted && from.domain in lists.ours', domain: from.domain, selector: '"s2026"', key: '"dkim/" + from.domain + ".pem"', identity: '"@" + from.domain', headers: [From, To, Subject], oversign: [From], canon: relaxed/simple, expire: 14d, optional: true}
  - {name: simple, domain: '"a.example"', selector: '"s"', key: '"signer.pem"', canon: simple/simple}
  - {name: header, domain: '"b.example"', selector: '"s"', key: '"signer.pem"', canon: simple/relaxed}
  - {name: usual, domain: '"c.example"', selector: '"s"', key: '"signer.pem"', canon: relaxed/relaxed}
arc:
  - {name: forwarded, if: '!(from.domain in lists.ours)', domain: '"corp.example"', selector: '"arc"', key: '"signer.pem"', server: filter.corp.example, trust: [filter2.corp.example], headers: [From, Subject], optional: true}
srs: {if: '!(sender.domain in lists.ours)', domain: srs.corp.example, secret: secrets, hash: sha1, length: 6, separator: "+", max_age: 14d}
batv: {if: sender.domain in lists.ours, keys: {1: secrets}, key: 1, max_age: 6d, check: rcpt.domain in lists.ours}
keep: {history: 8d, failed: 3d, free_disk: 6GB}
dns:
  servers: [127.0.0.1, "127.0.0.1:5353"]
  trust_ad: true
  zones:
    corp.example: {file: zone, secure: true}
tls_reports: {from: tls@corp.example, contact: hostmaster@corp.example}
log: {format: text, level: debug}
submit_wait: 20s
drain_grace: 1m30s
in_doubt: hold
