package testcmd

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
)

// runAddress runs c on the configuration routed, with more routers before the last one and more sections.
func runAddress(t *testing.T, c addressCmd, routers, sections string) (output string, status int) {
	t.Helper()
	c.Config = routedFile(t)
	text := strings.Replace(routed, "  - {name: internet", routers+"  - {name: internet", 1)
	text = strings.Replace(text, "transports: [", "transports: [{name: own, smtp: {}}, ", 1)
	if err := os.WriteFile(c.Config, []byte(text+sections), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	err := c.Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()})
	if out.Len() == 0 {
		t.Fatal(err)
	}
	return out.String(), cli.ExitStatus(err)
}

func TestAddressIsRewrittenBeforeRouting(t *testing.T) {
	const rewrites = `rewrites:
  - {name: left, if: address.local == "old", to: '"gone@corp.example"', in: [envelope_to]}
  - {name: broken, if: address.local == "bad", to: address.local}
  - {name: other, if: address.local == "postmaster", to: '"gone@corp.example"'}
`
	for address, want := range map[string]struct {
		status int
		text   string
	}{
		"old@far.example": {2, "old@far.example\n  rewrite left: the recipient <old@far.example> becomes <gone@corp.example>\n"},
		"bad@far.example": {1, "defers: 451 4.3.5 rewrite rule broken"},
		"postmaster":      {0, "postmaster@corp.example\n  journal:"},
	} {
		if got, status := runAddress(t, addressCmd{Address: address}, "", rewrites); status != want.status || !strings.Contains(got, want.text) {
			t.Errorf("%s: status %d, want %d and %q in\n%s", address, status, want.status, want.text, got)
		}
	}
	c := addressCmd{Address: "ann@corp.example", JSON: true}
	plain, _ := runAddress(t, c, "", "")
	if got, _ := runAddress(t, c, "", rewrites); got != plain {
		t.Errorf("rules that do not match changed the result from\n%s\nto\n%s", plain, got)
	}
}

func TestAddressAcceptsAScannersSender(t *testing.T) {
	c := addressCmd{Address: "ann@corp.example", Client: "10.50.0.1", Sender: "scanner"}
	got, _ := runAddress(t, c, "", "listeners: [{name: smtp, address: \"127.0.0.1:2525\", tls: \"off\"}]\napplications: [{name: scanners, clients: [10.50.0.1]}]\n")
	if !strings.Contains(got, "the sender <scanner> becomes <scanner@") {
		t.Errorf("the sender is not completed:\n%s", got)
	}
}

func TestAddressQualifiesLimitOfSharedDestination(t *testing.T) {
	const (
		slow      = `  - {name: slow, if: rcpt.domain == "slow.example", hosts: [192.0.2.9]`
		smarthost = "  - {name: smarthost, if: rcpt.local != \"mx\", hosts: [192.0.2.9]}\n"
	)
	for _, test := range []struct {
		routers, condition string
		certain            bool
	}{
		{smarthost, `rcpt.domain == "slow.example"`, false},
		{slow + "}\n" + smarthost, `router == "slow"`, false},
		{slow + ", transport: own}\n" + smarthost, `router == "slow"`, true},
		{slow + ", transport: own}\n" + smarthost, `rcpt.domain == "slow.example"`, true},
		{smarthost, `router == "smarthost"`, true},
		{slow + "}\n" + smarthost, `site.key != "router"`, true},
	} {
		got, _ := runAddress(t, addressCmd{Address: "a@slow.example"}, test.routers, "sites: [{name: limit, connections: 1, if: '"+test.condition+"'}]\n")
		if !strings.Contains(got, "rule limit:") || strings.Contains(got, "may not apply") == test.certain {
			t.Errorf("%s%s: want a limit with certain = %v:\n%s", test.routers, test.condition, test.certain, got)
		}
	}
}

func TestAddressWithClientGoesThroughPolicy(t *testing.T) {
	const (
		routers  = "  - {name: sink, if: message.application == \"named\", hosts: [192.0.2.9]}\n"
		sections = `listeners: [{name: smtp, address: "127.0.0.1:2525"}]
applications: [{name: staging, clients: [10.30.0.0/16], sandbox: {to: qa@corp.example}}]
filters: [{name: scan, clamd: "127.0.0.1:9", if: sender.local == "scanned"}]
rewrites: [{name: own, if: 'message.application == "staging" && address.local == "old"', to: '"new@far.example"', in: [envelope_to]}]
policy:
  rcpt:
    - {name: later, if: rcpt.local == "later", do: defer}
    - {name: inside, if: 'client.ip in nets.inside && message.application != "staging"', application: named, do: accept}
  content: [{name: moved, if: rcpt.local == "moved", redirect: ann@corp.example}]
`
	)
	for _, test := range []struct {
		client, sender, to string
		status             int
		want               string
	}{
		{"10.1.0.1", "", "b@far.example", 0, "application named\n  policy: accept by inside\n"},
		{"10.1.0.1", "", "b@far.example", 0, "sink: accepted"},
		{"10.1.0.1", "", "moved@far.example", 0, "<moved@far.example> becomes <ann@corp.example>"},
		{"10.1.0.1", "scanned@x.example", "b@far.example", 0, "the filter scan was not asked"},
		{"10.1.0.1", "", "later@far.example", 1, "policy: defer by later\n"},
		{"10.30.0.7", "", "b@far.example", 0, "\n    qa@corp.example\n"},
		{"10.30.0.7", "", "old@far.example", 0, "rewrite own: the recipient <old@far.example> becomes <new@far.example>"},
		{"192.0.2.1", "", "b@far.example", 2, "policy: reject\n  → fails: 550 5.7.1"},
	} {
		got, status := runAddress(t, addressCmd{Address: test.to, Client: test.client, Sender: test.sender}, routers, sections)
		if status != test.status || !strings.Contains(got, test.want) {
			t.Errorf("%+v: got status %d and\n%s", test, status, got)
		}
	}
}
