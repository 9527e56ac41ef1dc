limits: {message: 50MB, recipients: 1000, connections: 4000, per_client: 4000, received: 50}
lists:
  banned: [spam.example, "*.junk.example"]
  partners: [mail1.example, d7.example]
  old: [shop12.example]
lookups:
  - {name: access, pairs: "bad@shop1.example=REJECT d13.example=HOLD"}
  - {name: routes, pairs: "mail2.example=relay.mail2.example d99.example=smtp:[gw.d99.example]:2525"}
  - {name: moved, pairs: "customer77@mail0.example=new77@mail0.example"}
  - {name: teams, pairs: "billing=finance hr=people"}
rates:
  - {name: senders, per: sender.domain, messages: 100000000/1h}
  - {name: newsletters, if: 'sender.local == "news"', per: sender, recipients: 100000/1d}
  - {name: volume, if: 'sender.local == "hr"', bytes: 500GB/1d}
priorities:
  - {name: alarms, if: 'sender.local == "alerts"', priority: 6}
  - {name: mailings, if: 'header["Precedence"] == "bulk"', priority: -4}
rewrites:
  - {name: keep, if: 'address.address == "hr@shop12.example"', stop: true, in: [envelope]}
  - {name: renamed, if: address.domain in lists.old, to: 'address.local + "@new.example"', in: [envelope]}
  - {name: table, to: lookups.moved.get(address), in: [envelope]}
policy:
  connect:
    - {name: barred, if: 'cidr("203.0.113.0/24").containsIP(client.ip)', do: reject}
    - {name: family, if: client.ip.family() == 6, set: {over: ipv6}}
  rcpt:
    - {name: banned, if: sender.domain in lists.banned, do: reject}
    - {name: access, verdict: lookups.access.find(sender)}
    - {name: helo, if: 'client.helo == "localhost"', do: reject}
    - {name: dynamic, if: 'client.helo.matches("^(dyn|dsl)-[0-9]+")', do: defer}
    - {name: percent, if: 'rcpt.local.contains("%")', do: reject}
    - {name: long, if: size(rcpt.local) > 60, do: reject, reply: "550 5.1.3 ${rcpt.local} is too long"}
    - {name: many, if: message.recipients >= 500, do: defer}
    - {name: null-sender, if: 'sender == "" && message.recipients > 0', do: reject}
    - {name: partners, if: 'rcpt.domain in lists.partners && !client.tls', do: reject}
    - {name: tests, if: 'rcpt.domain.endsWith(".invalid")', do: discard}
    - {name: team, if: sender.local in lookups.teams, set: {team: "${lookups.teams.get(sender.local)}"}}
    - {name: logins, if: 'client.login != "" && client.listener == "mx"', do: reject}
    - {name: spaces, if: 'sender.local.indexOf(" ") >= 0', do: reject}
    - {name: own-name, if: 'client.helo == hostname', do: reject}
    - {name: announced, if: 'message.size > 20000000 && !client.tls', do: defer}
    - {name: trial, if: 'sender.local.startsWith("no")', do: reject, dry_run: true}
    - {name: loopback, if: client.ip in nets.loopback, do: accept}
    - {name: trusted, if: 'cidr("198.51.100.0/24").containsIP(client.ip)', do: accept}
  content:
    - {name: roles, if: 'rcpt.local in ["root", "abuse", "noc"]', redirect: admins@corp.example}
    - {name: finance, if: 'vars.team == "finance" && rcpt.domain == "d5.example"', copy: audit@corp.example}
    - {name: large, if: 'message.size > 299000 && sender.local == "billing"', do: reject}
    - {name: lottery, if: 'header["Subject"].lowerAscii().contains("you have won")', do: reject}
    - {name: codes, if: 'header["Subject"].matches("code [0-9]*777$")', do: hold}
    - {name: campaign, if: 'header["X-Campaign"] == "c13"', headers_add: ["X-Priority: 5"]}
    - {name: inside, if: 'sender.local == "support"', headers_remove: [X-Ticket-Notes]}
    - {name: forged, if: 'from.domain == "corp.example" && sender.domain != "corp.example"', do: reject}
    - {name: journal, if: 'vars.team == "people" && rcpt.domain == "d6.example"', journal: archive@corp.example}
routers:
  - {name: aliases, if: 'rcpt == "admins@corp.example"', redirect: {data: '"ann@corp.example, bob@corp.example"'}}
  - {name: gone, if: 'rcpt.domain == "d404.example"', redirect: {data: '":fail: the domain is closed"'}}
  - {name: details, if: 'rcpt.domain == "corp.example"', suffix: ["+*"], suffix_optional: true, hosts: ["inside.corp.example"]}
  - {name: table, hosts: ["${lookups.routes.find(rcpt)}"]}
  - {name: bank, if: 'rcpt.domain == "mail3.example"', hosts: ["mx1.mail3.example"], tls: verify}
  - {name: bulk, if: 'sender.local == "news" && message.size > 200000', hosts: ["bulk.provider.example"], fallback: ["spare.provider.example"]}
  - {name: marked, if: 'vars.team == "finance"', mx: {}, headers_add: ['"X-Team: " + vars.team']}
  - {name: bounces, if: 'header["X-Campaign"] == "c7"', mx: {}, errors_to: '"bounces@corp.example"'}
  - {name: smarthost, hosts: ["SMARTHOST"]}
