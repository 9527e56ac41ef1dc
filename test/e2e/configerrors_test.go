package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// smallConfig follows the node and cluster settings from init. %q is the listener's address.
const smallConfig = `
nets:
  office: [10.20.0.0/16]
lists:
  ours: [corp.example]
lookups:
  - {name: access, file: access}
  - {name: people, file: people}
logins:
  - {name: staff, password: lookups.people.get(login)}
listeners:
  - {name: mx, address: %q, tls: offer}
  - {name: apps, address: "127.0.0.1:0", tls: require, logins: [staff], submission: {from: office}}
policy:
  rcpt:
    - {name: office, if: client.ip in nets.office, do: accept}
    - {name: relay, if: '!(rcpt.domain in lists.ours)', do: reject}
    - {name: access, verdict: lookups.access.find(sender)}
    - {name: rest, do: accept}
routers:
  - {name: inside, if: rcpt.domain in lists.ours, hosts: [mail.corp.example]}
keep: {free_disk: 500MB}
`

// tableFiles are the files next to the configuration. Some are invalid.
var tableFiles = map[string]string{
	"people":        "ann: $6$salt$kQxxNzJzTbSlPvPmsRYLdV0Ex6VXe5jnZbCRTJ5x0zuBFWc9PvCYZsdtiHOUdjQK0nq3MZQdNYHVdO7ZHPtVj/\n",
	"access":        "spam.example REJECT\n",
	"access.db":     "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x61\x15\x06\x00\x09\x00\x00\x00",
	"windows":       "spam.example REJECT go away\r\nfine.example OK\r\n",
	"plain":         "ann: {PLAIN}sesame\nbob: sesame\n",
	"ahead.regexp":  "/^ok@/ OK\n/^(?!ann).*@/ REJECT\n",
	"bare.regexp":   "^ann@ REJECT\n",
	"clients.cidr":  "10.0.0.0/8 OK\n192.0.2.1/24 REJECT\n",
	"partners.nets": "10.0.0.0/8\n10.20.0.300\n",
	"rules.yaml":    "- {name: inner, if: client.ip in nets.ofice, do: accept}\n",
}

// configError replaces old with text in the configuration or, if old is empty, adds text as a policy.rcpt rule.
// want is the expected message, on the changed line unless it starts with another file's position.
type configError struct{ old, text, want string }

var inYAML = []configError{
	{"  office: [10.20", "\toffice: [10.20", "the line is indented with a tab"},
	{`"127.0.0.1:0"`, `"127.0.0.1:0`, "the closing quote is missing on this line"},
	{"lists.ours)', do: reject", "lists.ours), do: reject", "the closing quote is missing on this line"},
	{"'!(rcpt.domain in lists.ours)'", "!(rcpt.domain in lists.ours)", "a value that starts with ! must be quoted"},
	{"ours: [corp.example]", "ours: [*.corp.example]", "a value that starts with * must be quoted"},
	{"logins: [staff]", "logins: staff", "write [staff]"},
	{"hosts: [mail.corp.example]", "hosts: mail.corp.example", "for example: hosts: [mail1.example:25"},
	{"ours: [corp.example]", "ours: domains", "write [domains], or {file: domains}"},
	{"lookups.people.get(login)", "[lookups.people.get(login)]", "expected a single value, not a list"},
	{"free_disk: 500MB", "free_disk: 500 MB", "expected a size such as"},
	{"free_disk:", "freedisk:", "did you mean free_disk?"},
	{"", "name: x, set: {who: ${client.ip}}", "must be quoted inside {…}"},
	{"", "include: more.yaml", "relative paths start at the including file's directory"},
	{"", "include: rules.yaml", "rules.yaml:1:34: unknown name nets.ofice; did you mean nets.office?"},
	{
		"", "name: x, do: reject, reply: '550 5.7.1 ${env.QUORUMTA_NOWHERE}'",
		"the environment variable QUORUMTA_NOWHERE is not set; set it in the node's environment",
	},
}

var inRules = []configError{
	{"", `name: x, if: rcpt.domain = "a.example", do: reject`, "use == to test for equality"},
	{"", `name: x, if: client.tls and client.login == "", do: reject`, `use && for "and"`},
	{"", `name: x, if: client.ip not in nets.office, do: reject`, `write "not in" as !(VALUE in LIST)`},
	{"", `name: x, if: rcpt.domain == "a.example, do: reject`, "the closing quote is missing"},
	{"", `name: x, if: rcpt.local == info, do: reject`, `if you meant a string, quote it: "info"`},
	{"", `name: x, if: client.ip in office, do: accept`, "did you mean nets.office?"},
	{"", `name: x, if: client.ip in "10.0.0.0/8", do: accept`, "define the network under nets"},
	{"", `name: x, if: recipient.domain == "a.example", do: accept`, "did you mean rcpt.domain?"},
	{"", `name: x, if: client.login, do: accept`, `a boolean is required; add a comparison, as in … != ""`},
	{"", `name: x, if: message.size > 20MB, do: reject`, "write 20000000"},
	{"", `name: x, if: 'rcpt.local.matches("^(?!ann)")', do: reject`, "regular expressions do not support (?!"},
	{"", `name: x, verdict: lookups.acess.find(sender)`, "did you mean lookups.access?"},
	{"", `name: x, verdict: lookups.access`, "query the table with lookups.NAME.find(KEY)"},
	{"", `name: x, delay: 5`, "expected a duration such as 90s"},
	{"", `name: x, do: reject, reply: no`, "expected a 4xx or 5xx code"},
	{"", `name: x, do: reject, reply: 550 4.7.1 later`, "as in 550 5.7.1 later"},
	{"", `name: x, do: reject, reply: "550 5.7.1 ${client.addr} is listed"`, "client has only: ip, name"},
	{"", `name: x, do: deny`, "expected one of: accept, reject, defer, discard, hold"},
	{"", `name: x, do: reject, dry_run: yes`, "write true"},
	{"", `name: x, headers_add: [X-Spam yes]`, `write "Name: value"`},
	{"", `name: x, if: client.tls`, `the rule has no action; set "do" to`},
}

var inTables = []configError{
	{"file: access}", "file: acess}", "acess; check that the path exists"},
	{"file: access}", "file: access.db}", "use the source text file instead"},
	{"file: access}", "file: 'hash:/etc/postfix/access'}", "write file: /etc/postfix/access"},
	{"file: access}", "file: bare.regexp, form: patterns}", "bare.regexp:1:1: the pattern has no delimiters"},
	{"file: access}", "file: clients.cidr, form: cidr}", "expected one of: nets, patterns"},
	{"office: [10.20.0.0/16]", "office: [10.20.0.1/16]", "use 10.20.0.0/16 for the network or 10.20.0.1/32"},
}

var inListeners = []configError{
	{"tls: offer}", "tls: yes}", "expected one of: off, offer, require, implicit"},
	{"tls: offer}", "tls: {mode: offer, min: TLSv1.2}}", "expected one of: 1.0, 1.1, 1.2, 1.3"},
	{"tls: offer}", "tls: offer, bare_lf: 10.0.0.0/8}", "set bare_lf to the name of a network"},
	{"tls: offer}", "tls: offer, banner: 220 mx ESMTP}", "the banner must not start with 220"},
	{`"127.0.0.1:0"`, "587", `write ":587"`},
	{"logins: [staff]", "logins: [stuff]", "unknown authentication backend stuff; did you mean staff?"},
	{"tls: require, logins", "tls: off, logins", `set "tls: require"`},
	{"submission: {from: office}", "submission: true", "write submission: {}"},
	{"submission: {from: office}", "submission: {headers_remove: ['Received:']}", "use a header name, or a prefix"},
	{"password: lookups.people.get(login)", "file: people", "an authentication backend requires exactly one of \"password\", \"dovecot\""},
}

// harmless lists mistakes that leave the relay working, so check only warns about them.
var harmless = []configError{
	{"", `name: x, do: reject, reply: 550 5.7.1 $client_ip is listed`, "write expressions in the form ${client.ip}"},
	{"file: people}", "file: plain}", "plain:1: the password is in plaintext"},
	{"file: people}", "file: plain}", "plain:2: the password is in plaintext"},
}

// uselessLines lists tables that can be loaded, but have a defect.
var uselessLines = []configError{
	{"file: access}", "file: ahead.regexp}", "ahead.regexp:1: the key looks like a regular expression, which works only in a table with form: patterns"},
	{"file: access}", "file: ahead.regexp, form: patterns}", "ahead.regexp:2: invalid regular expression"},
	{"file: access}", "file: clients.cidr, form: nets}", "clients.cidr:2: 192.0.2.1/24 has host bits set: use 192.0.2.0/24"},
	{"office: [10.20.0.0/16]", "office: {file: partners.nets}", `partners.nets:2: "10.20.0.300" is not a valid network`},
}

// applyTo returns the configuration with the mistake, and the number of the changed line.
func (m configError) applyTo(t *testing.T, text string) (changed string, line int) {
	t.Helper()
	old, with := m.old, m.text
	if old == "" {
		old, with = "    - {name: rest", "    - {"+m.text+"}\n    - {name: rest"
	}
	before, after, ok := strings.Cut(text, old)
	if !ok {
		t.Fatalf("the file has no %s", old)
	}
	return before + with + after, strings.Count(before, "\n") + 1
}

// otherFilePosition matches a message that starts with a position in another file.
var otherFilePosition = regexp.MustCompile(`^[a-z.]+:\d+:`)

// reported reports whether a line of output has the expected position and message.
func (m configError) reported(output, file string, line int) bool {
	place := fmt.Sprintf("%s:%d:", file, line)
	if otherFilePosition.MatchString(m.want) {
		place = filepath.Dir(file) + "/" + m.want
	}
	for one := range strings.Lines(output) {
		if strings.HasPrefix(one, place) && strings.Contains(one, m.want) {
			return true
		}
	}
	return false
}

// Common mistakes are reported with their position and a fix. A node that reloads such a file keeps its
// previous configuration.
func TestConfigurationMistakesAreExplained(t *testing.T) {
	t.Parallel()
	listens := regexp.MustCompile(`name: mx, address: "([^"]+)"`)
	c := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, config []byte) []byte {
		head, _, _ := strings.Cut(string(config), "\nnets:")
		return fmt.Appendf([]byte(head), smallConfig, listens.FindSubmatch(config)[1])
	}}, func(t *testing.T, dir string) {
		for name, text := range tableFiles {
			if err := os.WriteFile(filepath.Join(dir, "n1", name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	})
	n := c.Nodes[0]
	read, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	text := string(read)
	check := func(m configError, status int) {
		t.Helper()
		changed, line := m.applyTo(t, text)
		if err := os.WriteFile(n.Config, []byte(changed), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, output, got := command(t, "check", "--config", n.Config); got != status || !m.reported(output, n.Config, line) {
			t.Errorf("%s: status %d, want %d with line %d: %s\n%s", m.text, got, status, line, m.want, output)
		}
	}
	for _, all := range [][]configError{inYAML, inRules, inTables, inListeners} {
		for _, m := range all {
			check(m, 1)
			if output := reload(t, n, func(text string) string { return text }); !strings.Contains(output, "keeping the previous configuration") {
				t.Errorf("reload accepted %s, want the previous configuration kept: %s", m.text, output)
			}
		}
	}
	for _, m := range uselessLines {
		check(m, 1)
	}
	for _, m := range harmless {
		check(m, 0)
	}
	if output := reload(t, n, func(string) string { return text }); !strings.Contains(output, `"changed":""`) {
		t.Errorf("reloading the original file logged changes, so a rejected file took effect: %s", output)
	}
	windows := strings.Replace(text, "file: access}", "file: windows}", 1)
	if err := os.WriteFile(n.Config, []byte(strings.ReplaceAll(windows, "\n", "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := must(t, "test", "lookup", "access", "spam.example", "--config", n.Config); !strings.Contains(out, "REJECT go away") ||
		strings.Contains(out, "\r") {
		t.Errorf("test lookup with CRLF files printed %q, want the value without a carriage return", out)
	}
}
