# These entries go before those that "init --trust" writes. A recipient's local part selects what its mail uses.
listeners:
  - {name: login, address: "$LOGIN", tls: require, logins: [table, sasl, directory]}
  - {name: implicit, address: "$IMPLICIT", tls: implicit}
  - {name: proxied, address: "$PROXIED", proxy: loopback}
  - {name: local, address: "$DIR/sendmail", submission: {drop: "$DIR/drop"}}
api: {listen: "$API", tls: "off", keys: "$DIR/api-keys", webhooks: {allow: loopback, ca: "$DIR/webhook.pem"}}
web: {listen: "$WEB", tls: "off", logins: [table], roles: {viewer: [ann]}}
logins:
  - {name: table, password: lookups.passwords.get(login), plain: true}
  - {name: sasl, saslauthd: "$DIR/saslauthd"}
  - {name: directory, ldap: {servers: ["ldap://$LDAP"], dn: "uid=%s,dc=example"}}
lookups:
  - {name: passwords, file: "$DIR/passwords"}
  - {name: file, file: table}
  - {name: nets, file: "$DIR/nets", form: nets}
  - {name: patterns, file: "$DIR/patterns", form: patterns}
  - {name: domains, file: "$DIR/tables/${domain}"}
  - {name: folder, folder: "$DIR/tables"}
  - {name: sql, negative_ttl: 0s, sql: {driver: sqlite, dsn: "$DIR/empty.db", query: "SELECT 1 WHERE ? = ''"}}
  - {name: ldap, negative_ttl: 0s, ldap: {servers: ["ldap://$LDAP"], base: dc=example, filter: "(mail=%s)", attributes: [mail]}}
filters:
  - {name: milter, if: rcpt.local == "filtered", milter: "$MILTER"}
  - {name: clamd, if: rcpt.local == "filtered", clamd: "$CLAMD"}
  - {name: spamd, if: rcpt.local == "filtered", spamd: "$SPAMD"}
  - {name: rspamd, if: rcpt.local == "filtered", rspamd: "$HTTP"}
rates:
  - {name: clients, per: client.ip, messages: 100000/1h}
policy:
  rcpt:
    - {name: rejected, if: rcpt.local == "rejected", do: reject}
    - {name: held, if: 'rcpt.local == "held" && client.ip in nets.trusted', do: hold}
    - name: lookups
      if: >-
        rcpt.local == "lookups" && (rcpt in lookups.file || lookups.nets.find(client.ip) != "" || rcpt in lookups.patterns
        || rcpt in lookups.domains || rcpt in lookups.folder || rcpt in lookups.sql || rcpt in lookups.ldap
        || dnsbl("blocklist.example", client.ip) != "" || !rcpt.verified)
      do: reject
    - {name: service, if: rcpt.local == "lookups", verdict: 'policy_service("$POLICY")'}
    - {name: programs, if: client.login != "", do: accept}
  content:
    - {name: attachments, if: 'rcpt.local == "filtered" && parts.exists(p, p.extension == "exe")', do: reject}
    - {name: journal, if: rcpt.local == "journaled", journal: archive@else.example}
transports:
  - {name: lmtp, lmtp: {}}
  - {name: maildir, maildir: {path: '"$DIR/mail/maildir"', user: nobody}}
  - {name: mbox, mbox: {path: '"$DIR/mail/mbox"', user: nobody}}
  - {name: pipe, pipe: {command: [/bin/sh, -c, "cat >>$DIR/mail/pipe"], user: nobody}}
  - {name: http, http: {url: "$HTTP/mail"}}
  - {name: discard, discard: {}}
routers:
  - {name: alias, if: rcpt.local == "alias", redirect: {data: '"lmtp@else.example, maildir@else.example, mbox@else.example, pipe@else.example, http@else.example, discard@else.example"'}}
  - {name: lmtp, if: rcpt.local == "lmtp", hosts: ["$LMTP"], transport: lmtp}
  - {name: maildir, if: rcpt.local == "maildir", accept: maildir}
  - {name: mbox, if: rcpt.local == "mbox", accept: mbox}
  - {name: pipe, if: rcpt.local == "pipe", accept: pipe}
  - {name: http, if: rcpt.local == "http", accept: http}
  - {name: discard, if: rcpt.local == "discard", accept: discard}
  - {name: once, if: rcpt.local == "once", hosts: ["${rcpt.domain}:$HOP_PORT"]}
sites:
  - {name: limited, if: 'router == "once"', connections: 6}
dns: {servers: ["127.0.0.1:9"], zones: {example: {file: "$DIR/zone"}, arpa: {file: "$DIR/zone"}}}
