package node

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// exampleBase is the part that all configurations of these tests share. None of its servers and keys exists.
const exampleBase = `node: n1
hostname: mx1.corp.example
postmaster: postmaster@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
dns: {servers: ["127.0.0.1:9"]}
tls: {cert: tls.pem, key: tls.key}
api: {listen: "127.0.0.1:8025", keys: api.keys}
logins: [{name: people, plain: true, password: '"secret"', senders: address.local}]
listeners:
  - {name: smtp, address: "127.0.0.1:2525", tls: offer}
  - {name: submission, address: "127.0.0.1:2587", tls: require, logins: [people]}
applications:
  - {name: billing, clients: [10.20.1.5], users: [erp], senders: [corp.example], max_size: 1MB, messages: 1/1h, router: ses}
  - {name: staging, clients: [10.30.0.0/16], sandbox: {to: qa@corp.example, except: [corp.example]}}
  - {name: void, clients: [10.40.0.0/16], sandbox: {}}
  - {name: shop, clients: [10.50.0.1]}
lookups:
  - {name: db, sql: {driver: postgres, dsn: "host=127.0.0.1 port=9", query: "select 1 where $1 = ''"}}
  - {name: elsewhere, file: /nonexistent/table}
lists: {elsewhere: {file: /nonexistent/list}}
filters:
  - {name: scan, clamd: "127.0.0.1:9", if: sender.local == "scanned", on_error: skip}
  - {name: milter, milter: "127.0.0.1:9", if: sender.local == "miltered"}
policy:
  rcpt:
    - {name: slow, if: sender.local == "slow", delay: 60s}
    - {name: grey, if: sender.local == "grey", greylist: 5m}
    - {name: listed, if: 'sender.local == "dnsbl" && dnsbl("bl.example", client.ip) != ""', do: reject, on_error: skip}
    - {name: db, if: 'sender.local == "db" && lookups.db.get(rcpt.address) != ""', do: reject, on_error: skip}
    - {name: table, if: 'sender.local == "table" && lookups.elsewhere.get(rcpt.address) != ""', do: reject}
    - {name: list, if: 'sender.local == "list" && rcpt.domain in lists.elsewhere', do: reject}
    - {name: name, if: 'sender.local == "name" && client.name != "good.example"', do: reject}
    - {name: known, if: 'sender.local == "known" && !rcpt.known', do: reject, on_error: skip}
    - {name: plain, if: 'sender.local == "tls" && !client.tls', do: reject}
    - {name: closed, if: rcpt.local == "closed", do: reject, reply: "550 5.1.1 Mailbox closed"}
    - {name: held, if: rcpt.local == "held", do: hold}
  content:
    - {name: junk, if: 'header["x-junk"] == "yes"', do: reject}
rewrites:
  - {name: old, if: address.domain == "old.example", to: 'address.local + "@corp.example"', in: [envelope]}
  - {name: fixed, to: '"relay@corp.example"', in: [envelope_from], transports: [provider]}
transports: [{name: provider, smtp: {}}]
routers:
  - {name: aliases, if: rcpt.domain == "corp.example", redirect: {files: [aliases]}}
  - {name: absent, if: rcpt.domain == "absent.example", redirect: {files: [/nonexistent/aliases]}}
  - {name: directory, if: rcpt.domain == "db.example", redirect: {lookups: [db]}}
  - {name: partner, if: rcpt.domain == "partner.example", hosts: [in.partner.example, backup.partner.example], tls: verify}
  - {name: direct, if: rcpt.domain == "mx.example", mx: {}}
  - {name: smarthost, hosts: ["smart.example:587"]}
  - {name: ses, hosts: [ses.example], transport: provider}
`

// checkExampleText runs the check, without secrets, on exampleBase with the given examples.
func checkExampleText(t *testing.T, examples ...string) (CheckResult, string, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"quorumta.yaml": exampleBase + "examples:\n  - " + strings.Join(examples, "\n  - ") + "\n",
		"aliases":       "team: ann, bob@partner.example\ngone: :fail: left\nmixed: ann, x@db.example\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	result, err := Check(t.Context(), CheckOptions{Path: filepath.Join(dir, "quorumta.yaml"), NoSecrets: true})
	result.Print(&out)
	return result, out.String(), err
}

// exampleResults pairs examples with the line that the check prints for each, which is "" if it passes.
var exampleResults = [][2]string{
	{`client: 10.30.0.7, sender: a@corp.example, rcpt: b@customer.example, expect: {application: staging, recipients: [qa@corp.example], router: smarthost}`, ""},
	{`client: 192.0.2.1, rcpt: b@customer.example, expect: {reply: 550, application: "", recipients: []}`, ""},
	{`client: 192.0.2.1, rcpt: b@customer.example, expect: {reply: 250}`, "fails: reply: expected 250, got 550 5.7.1"},
	{`client: 192.0.2.1, rcpt: b@customer.example, expect: {router: smarthost}`, "fails: router: expected smarthost, got none; the client gets 550"},
	{`client: 10.30.0.7, rcpt: [a@x.example, b@x.example, team@corp.example], expect: {recipients: [qa@corp.example, ann@corp.example]}`, ""},
	{`client: 10.30.0.7, rcpt: b@x.example, expect: {recipients: b@x.example}`, "fails: recipients: expected b@x.example, got qa@corp.example"},
	{`client: 10.40.0.7, rcpt: b@x.example, expect: {reply: 2xx, recipients: []}`, ""},
	{`client: 10.20.1.5, rcpt: b@x.example, expect: {reply: 250, application: billing, router: ses, host: ses.example, tls: try}`, ""},
	{`client: 10.20.1.5, sender: a@corp.example, rcpt: b@x.example, expect: {sender: relay@corp.example}`, ""}, // beyond the quota
	{`client: 10.20.1.5, sender: a@x.example, rcpt: b@x.example, expect: {reply: 5xx, application: billing}`, ""},
	{`client: 10.20.1.5, sender: a@corp.example, from: a@x.example, rcpt: b@x.example, expect: {reply: 5xx}`, ""},
	{`client: 10.50.0.1, sender: scanner, rcpt: b@x.example, expect: {reply: 250, sender: scanner@mx1.corp.example}`, ""},
	{`client: 10.50.0.1, sender: <scanner>, rcpt: <b@x.example>, expect: {sender: scanner@mx1.corp.example, recipients: b@x.example}`, ""},
	{`client: 192.0.2.1, sender: scanner, rcpt: b@x.example, expect: {reply: 501}`, ""},
	{`client: 10.20.1.5, size: 2MB, rcpt: b@x.example, expect: {reply: 552}`, ""},
	{`client: 10.20.1.5, size: 900KB, rcpt: b@x.example, expect: {reply: 250}`, ""},
	{`client: 10.20.1.5, rcpt: b@x.example, expect: {application: shop}`, "fails: application: expected shop, got billing"},
	{`user: erp, sender: erp@corp.example, rcpt: b@x.example, expect: {application: billing, router: ses}`, ""},
	{`user: erp, sender: boss@corp.example, rcpt: b@x.example, expect: {reply: 5xx}`, ""},
	{`user: erp, client: 10.30.0.7, sender: erp@corp.example, rcpt: b@x.example, expect: {application: billing, recipients: qa@corp.example}`, ""},
	{`api_key: billing, sender: a@corp.example, rcpt: b@x.example, expect: {application: billing, router: ses}`, ""},
	{`client: 10.50.0.1, listener: other, rcpt: b@x.example, expect: {reply: 250}`, "is unknown: this node has no listener named other"},
	{`client: 10.50.0.1, sender: a@old.example, rcpt: team@old.example, expect: {sender: a@corp.example, recipients: [ann@corp.example, bob@partner.example], router: [partner, smarthost]}`, ""},
	{`client: 10.50.0.1, rcpt: team@corp.example, expect: {router: partner}`, "fails: router: expected partner, got partner, smarthost"},
	{`client: 10.50.0.1, rcpt: b@x.example, expect: {sender: "<>", host: "smart.example:587"}`, ""},
	{`client: 10.50.0.1, rcpt: b@x.example, expect: {sender: a@corp.example}`, "fails: sender: expected a@corp.example, got <>"},
	{`client: 10.50.0.1, rcpt: b@x.example, expect: {host: "smart.example:25"}`, "fails: host: expected smart.example:25, got smart.example:587"},
	{
		`client: 10.50.0.1, rcpt: b@partner.example, expect: {host: backup.partner.example}`,
		"fails: host: expected backup.partner.example, got in.partner.example:25",
	},
	{`client: 10.50.0.1, rcpt: b@partner.example, expect: {tls: require}`, "fails: tls: expected require, got verify"},
	{`client: 10.50.0.1, rcpt: gone@corp.example, expect: {router: aliases}`, "fails: router: expected aliases, got none; mail for gone@corp.example bounces"},
	{`client: 10.50.0.1, rcpt: held@x.example, expect: {reply: 250, recipients: []}`, ""},
	{`client: 10.50.0.1, rcpt: closed@x.example, expect: {reply: 550 5.1.1 closed}`, ""},
	{`client: 10.50.0.1, rcpt: closed@x.example, expect: {reply: 550 5.7.1}`, "fails: reply: expected 550 5.7.1, got 550 5.1.1 Mailbox closed (rule closed)"},
	{`client: 10.50.0.1, rcpt: [b@x.example, closed@x.example], expect: {reply: 250}`, "fails: reply for closed@x.example: expected 250, got 550"},
	{`client: 10.50.0.1, headers: ["X-Junk: yes"], rcpt: b@x.example, expect: {reply: 5xx, application: shop}`, ""},
	{`client: 10.50.0.1, sender: slow@x.example, rcpt: b@x.example, expect: {reply: 250}`, ""},
	{`client: 10.50.0.1, sender: grey@x.example, rcpt: b@x.example, expect: {reply: 250}`, ""},
	{`client: 10.50.0.1, sender: tls@x.example, rcpt: b@x.example, expect: {reply: 5xx}`, ""},
	{`client: 10.50.0.1, sender: tls@x.example, starttls: true, rcpt: b@x.example, expect: {reply: 250}`, ""},

	{`client: 10.50.0.1, rcpt: b@mx.example, expect: {reply: 250, router: direct, recipients: b@mx.example}`, ""},
	{`client: 10.50.0.1, rcpt: b@mx.example, expect: {host: mx.example}`, "is unknown: host: expected mx.example, but the result depends on the MX records"},
	{`client: 10.50.0.1, sender: dnsbl@x.example, rcpt: b@x.example, expect: {reply: 250}`, "is unknown: reply"},
	{`client: 10.50.0.1, sender: dnsbl@x.example, rcpt: b@x.example, expect: {reply: 451}`, "is unknown: reply"},
	{`client: 10.50.0.1, sender: dnsbl@x.example, rcpt: b@x.example, expect: {application: shop}`, ""},
	{
		`client: 10.50.0.1, sender: db@x.example, rcpt: b@x.example, expect: {recipients: []}`,
		"is unknown: recipients: expected none, but the result depends on the lookup db",
	},
	{`client: 10.50.0.1, sender: table@x.example, rcpt: b@x.example, expect: {reply: 250}`, "is unknown: reply"},
	{`client: 10.50.0.1, sender: list@x.example, rcpt: b@x.example, expect: {reply: 250}`, "is unknown: reply"},
	{`client: 10.50.0.1, sender: name@x.example, rcpt: b@x.example, expect: {reply: 550}`, "is unknown: reply"},
	{`client: 10.50.0.1, client_name: good.example, sender: name@x.example, rcpt: b@x.example, expect: {reply: 250}`, ""},
	{`client: 10.50.0.1, sender: known@x.example, rcpt: b@mx.example, expect: {reply: 250}`, "is unknown: reply"},
	{`client: 10.50.0.1, rcpt: b@db.example, expect: {router: smarthost}`, "is unknown: router"},
	{`client: 10.50.0.1, rcpt: b@db.example, expect: {reply: 250}`, ""},
	{`client: 10.50.0.1, rcpt: b@absent.example, expect: {router: smarthost}`, "is unknown: router"},
	{`client: 10.50.0.1, rcpt: mixed@corp.example, expect: {recipients: ann@corp.example}`, "is unknown: recipients"},
	{`client: 10.50.0.1, rcpt: mixed@corp.example, expect: {recipients: bob@corp.example}`, "fails: recipients"},
	{
		`client: 10.50.0.1, sender: scanned@x.example, rcpt: b@x.example, expect: {router: smarthost}`,
		"is unknown: router: expected smarthost, but the result depends on the filter scan",
	},
	{`client: 10.50.0.1, sender: scanned@x.example, rcpt: b@x.example, assume_clean: true, expect: {router: smarthost}`, ""},
	{`client: 192.0.2.1, sender: scanned@x.example, rcpt: b@x.example, expect: {reply: 550}`, ""},
	{`client: 10.50.0.1, sender: miltered@x.example, rcpt: b@x.example, expect: {reply: 250}`, "is unknown: reply"},
}

func TestExamples(t *testing.T) {
	t.Parallel()
	var examples []string
	var want ExampleCounts
	for i, test := range exampleResults {
		examples = append(examples, "{name: e"+strconv.Itoa(i)+", "+test[0]+"}")
		switch {
		case test[1] == "":
			want.Passed++
		case strings.HasPrefix(test[1], "fails"):
			want.Failed++
		default:
			want.Unknown++
		}
	}
	result, out, err := checkExampleText(t, examples...)
	for i, test := range exampleResults {
		prefix := `example "e` + strconv.Itoa(i) + `" `
		if strings.Contains(out, prefix+test[1]) != (test[1] != "") {
			t.Errorf("%s: want %q", examples[i], test[1])
		}
	}
	if result.Examples != want || err == nil || t.Failed() {
		t.Errorf("Check() = %+v, %v; want %+v and an error:\n%s", result.Examples, err, want, out)
	}
}

func TestMalformedExamplesAreErrors(t *testing.T) {
	t.Parallel()
	const start = "client: 192.0.2.1, rcpt: b@x.example"
	tests := [][2]string{
		{"{name: a, " + start + "}", "expects nothing"},
		{"{name: b, " + start + ", expect: {}}", "expects nothing"},
		{"{name: c, " + start + ", expect: {routre: x}}", "routre"},
		{"{name: d, " + start + ", expect: {reply: 55}}", "invalid reply"},
		{"{name: e, " + start + ", expect: {tls: strong}}", "strong"},
		{"{name: f, " + start + ", expect: {router: []}}", "is empty"},
		{"{name: f, " + start + ", expect: {reply: 550}}", "also named"},
		{"{name: g, rcpt: b@x.example, expect: {reply: 550}}", `"client" is missing`},
		{"{name: h, client: 192.0.2.0/24, rcpt: b@x.example, expect: {reply: 550}}", "not an IP address"},
		{"{name: i, client: 192.0.2.1, expect: {reply: 550}}", "rcpt"},
		{`{name: j, client: 192.0.2.1, rcpt: "a b", expect: {reply: 550}}`, "not a valid email address"},
	}
	var examples []string
	for _, test := range tests {
		examples = append(examples, test[0])
	}
	_, out, err := checkExampleText(t, examples...)
	for i, test := range tests {
		line := strings.Count(exampleBase, "\n") + 2 + i
		if !regexp.MustCompile(":"+strconv.Itoa(line)+":.*"+regexp.QuoteMeta(test[1])).MatchString(out) || err == nil {
			t.Errorf("%s: got %v, want an error with %q in line %d:\n%s", test[0], err, test[1], line, out)
		}
	}
}
