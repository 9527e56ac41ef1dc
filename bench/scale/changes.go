package scale

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// ruleConfig holds the mail-handling entries of a configuration, by key.
type ruleConfig map[string][]string

// baseRules returns the configuration from which changes are made.
func baseRules(hops []string) ruleConfig {
	return ruleConfig{
		"limits":   {"message: 50MB", "recipients: 1000", "connections: 4000", "per_client: 4000"},
		"lookups":  {`{name: routes, pairs: "campus.example=` + hops[1] + `"}`, `{name: access, pairs: "x@spam.example=REJECT"}`},
		"rewrites": {`{name: renamed, if: 'address.domain == "old.example"', to: 'address.local + "@corp.example"', in: [envelope]}`},
		"connect":  {`{name: barred, if: 'string(client.ip) == "127.0.0.66"', do: reject}`},
		"rcpt": {
			`{name: access, verdict: lookups.access.find(sender)}`, `{name: closed, if: 'rcpt.domain == "closed.example"', do: reject}`,
			`{name: loopback, if: client.ip in nets.loopback, do: accept}`,
		},
		"content": {
			`{name: attachments, if: 'parts.exists(p, p.extension == "exe")', do: reject}`,
			`{name: lottery, if: 'header["Subject"].contains("won") && from.domain != "corp.example"', do: hold}`,
		},
		"routers": {
			`{name: teams, if: 'rcpt.local.startsWith("team-")', redirect: {data: '"a" + rcpt.local.substring(5) + "@bank.example, b" + rcpt.local.substring(5) + "@else.example"'}}`,
			`{name: table, hosts: ["${lookups.routes.find(rcpt)}"]}`, `{name: bank, if: 'rcpt.domain == "bank.example"', hosts: ["` + hops[2] + `"]}`,
			`{name: smarthost, hosts: ["` + hops[0] + `"]}`,
		},
	}
}

// String formats the rules as YAML.
func (r ruleConfig) String() string {
	var text strings.Builder
	text.WriteString("limits: {" + strings.Join(r["limits"], ", ") + "}\n")
	for _, key := range []string{"lookups", "rates", "rewrites", "routers", "policy", "  connect", "  rcpt", "  content"} {
		if key == "policy" {
			text.WriteString("policy:\n")
		} else if rows := r[strings.TrimSpace(key)]; len(rows) > 0 {
			text.WriteString(key + ":\n    - " + strings.Join(rows, "\n    - ") + "\n")
		}
	}
	return text.String()
}

// configEdit prepends row to the entries of key, or replaces the entry that contains instead.
type configEdit struct{ key, replaces, entry string }

// randomEdits returns one edit of each kind, with random values. n makes rate limit names unique, since their
// counters persist.
func randomEdits(random *rand.Rand, n int, hops []string) []configEdit {
	domain := pickRandom(random, testDomains)
	sender := pickRandom(random, testSenders)
	hop := pickRandom(random, hops)
	action := pickRandom(random, []string{"reject", "defer", "hold", "discard"})
	size := 2000 + random.IntN(6000)
	sprintf := fmt.Sprintf
	return []configEdit{
		{"routers", "", sprintf(`{name: own, if: 'rcpt.domain == %q', hosts: [%q]}`, domain, hop)},
		{"routers", "", sprintf(`{name: bulk, if: 'sender == %q && message.size > %d', hosts: [%q]}`, sender, size, hop)},
		{"routers", "", sprintf(`{name: gone, if: 'rcpt.domain == %q && rcpt.local.startsWith("r")', redirect: {data: '":fail: closed"'}}`, domain)},
		{"routers", "name: teams", `{name: teams, if: 'rcpt.local.startsWith("team-")', redirect: {data: '"c" + rcpt.local.substring(5) + "@campus.example"'}}`},
		{"lookups", "name: routes", sprintf(`{name: routes, pairs: "%s=%s"}`, domain, hop)},
		{"lookups", "name: access", sprintf(`{name: access, pairs: "%s=%s"}`, sender, pickRandom(random, []string{"REJECT", "DEFER", "HOLD", "DISCARD"}))},
		{"rcpt", "", sprintf(`{name: pair, if: 'sender == %q && rcpt.domain != %q', do: %s}`, sender, domain, action)},
		{"rcpt", "name: closed", sprintf(`{name: closed, if: 'rcpt.domain == %q', do: reject}`, domain)},
		{"rcpt", "", sprintf(`{name: mark, if: 'rcpt.domain == %q', headers_add: [%q]}`, domain, addedField)},
		{"content", "", sprintf(`{name: lead, if: 'rcpt.domain == %q', redirect: "d${rcpt.local}@else.example"}`, domain)},
		{"connect", "", sprintf(`{name: one, if: 'string(client.ip) == "127.0.0.%d"', do: reject}`, 2+random.IntN(5))},
		{"content", "", sprintf(`{name: words, if: 'header["Subject"] == %q', do: %s}`, pickRandom(random, testSubjects), action)},
		{"content", "", sprintf(`{name: size, if: 'message.size > %d && from == %q', do: %s}`, size, sender, action)},
		{"content", "name: attachments", `{name: attachments, if: 'parts.exists(p, p.extension == "xlsm")', do: reject}`},
		{"content", "", sprintf(`{name: team, if: 'sender == %q && header["X-Team"] == "north"', do: reject}`, sender)},
		{"rewrites", "name: renamed", sprintf(`{name: renamed, if: 'address.domain == %q', to: 'address.local + "@campus.example"', in: [envelope]}`, domain)},
		{"rewrites", "", sprintf(`{name: masked, if: 'address.address == %q', to: '"office@corp.example"', in: [envelope]}`, sender)},
		{"limits", "message:", sprintf("message: %dB", size)},
		{"rates", "", sprintf(`{name: few%d, if: 'sender == %q', messages: %d/1h}`, n, sender, 5+random.IntN(20))},
		{"rates", "", sprintf(`{name: some%d, per: rcpt.domain, recipients: %d/1h}`, n, 10+random.IntN(60))},
	}
}

// withRandomEdits returns a copy of r with one to three random edits, and a description of them.
func (r ruleConfig) withRandomEdits(random *rand.Rand, n int, hops []string) (ruleConfig, string) {
	all := randomEdits(random, n, hops)
	out := maps.Clone(r)
	var descriptions []string
	for _, i := range random.Perm(len(all))[:1+random.IntN(3)] {
		e := all[i]
		rows := slices.Clone(out[e.key])
		if at := slices.IndexFunc(rows, func(row string) bool { return strings.Contains(row, e.replaces) }); e.replaces != "" {
			rows[at] = e.entry
		} else {
			rows = slices.Insert(rows, 0, e.entry)
		}
		name, _, _ := strings.Cut(strings.TrimPrefix(e.entry, "{name: "), ",")
		out[e.key] = rows
		descriptions = append(descriptions, e.key+" "+name)
	}
	return out, strings.Join(descriptions, ", ")
}
