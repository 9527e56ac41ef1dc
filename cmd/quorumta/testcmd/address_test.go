package testcmd

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
)

const routed = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: 127.0.0.1:7900}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
nets: {inside: [10.0.0.0/8]}
lists: {ours: [corp.example]}
dns: {servers: ["127.0.0.1:9"], zones: {far.example: {file: far.zone}}}
transports: [{name: nowhere, discard: {}}]
routers:
  - {name: journal, if: rcpt.local == "boss", copy: '"journal@far.example"'}
  - {name: aliases, if: rcpt.domain in lists.ours, suffix: ["+*"], suffix_optional: true, redirect: {files: [aliases]}}
  - {name: list, if: rcpt.address == "list@corp.example", redirect: {data: '"ann@far.example, bob@none.far.example, ann@far.example"'}, errors_to: '"owner@corp.example"', headers_add: ['"X-List: 1"']}
  - {name: void, if: rcpt.local == "void", redirect: {data: '":blackhole:"'}}
  - {name: robots, if: client.ip in nets.inside && sender.domain == "robot.example", accept: nowhere, address_data: rcpt.suffix}
  - {name: local, if: rcpt.domain in lists.ours, accept: nowhere, headers_remove: [X-*], address_data: rcpt.local}
  - {name: team, if: 'header["x-team"] == "sales"', accept: nowhere}
  - {name: internet, mx: {}, tls: require}
`

const zone = `$ORIGIN far.example.
@ 60 IN SOA ns hostmaster 1 60 60 60 60
@ 60 IN MX 10 mx1
@ 60 IN MX 20 mx2
mx1 60 IN A 192.0.2.1
mx1 60 IN AAAA 2001:db8::1
mx2 60 IN A 192.0.2.2
null 60 IN MX 0 .
`

func routedFile(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"ca.pem": "x", "n1.pem": "x", "n1.key": "x", "quorumta.yaml": routed, "far.zone": zone,
		"aliases": "root: admin\nadmin: ann@far.example\ngone: :fail: 550 5.7.1 left\nlater: :defer: tomorrow\nmixed: admin, gone, later\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "quorumta.yaml")
}

func TestAddress(t *testing.T) {
	path := routedFile(t)
	for name, test := range map[string]struct {
		c      addressCmd
		status int
		want   string
	}{
		"an alias of an alias": {addressCmd{Address: "root+x@corp.example"}, 0, `root+x@corp.example
  journal: skipped, if: rcpt.local == "boss" is false
  aliases: expanded, DIR/aliases:1
    admin@corp.example
      journal: skipped, if: rcpt.local == "boss" is false
      aliases: expanded, DIR/aliases:2
        ann@far.example
          journal: skipped, if: rcpt.local == "boss" is false
          aliases: skipped, if: rcpt.domain in lists.ours is false
          list: skipped, if: rcpt.address == "list@corp.example" is false
          void: skipped, if: rcpt.local == "void" is false
          robots: skipped, if: client.ip in nets.inside && sender.domain == "robot.example" is false
          local: skipped, if: rcpt.domain in lists.ours is false
          team: skipped, if: header["x-team"] == "sales" is false
          internet: accepted
          → delivered by transport smtp, TLS: require
              mx1.far.example [2001:db8::1]:25 group 0
                  TLS is encrypted; tls: require; DANE: on, skipped: the host names are not secured by DNSSEC; MTA-STS: far.example has no policy
              mx1.far.example [192.0.2.1]:25 group 0
              mx2.far.example [192.0.2.2]:25 group 1
`},
		"a failure":            {addressCmd{Address: "gone@corp.example"}, 2, "  aliases: failed, left\n  → fails: 550 5.7.1 left\n"},
		"a delay":              {addressCmd{Address: "later@corp.example"}, 1, "  → defers: 451 4.3.0 tomorrow\n"},
		"one of several fails": {addressCmd{Address: "mixed@corp.example"}, 2, "    later@corp.example\n"},
		"a null MX":            {addressCmd{Address: "x@null.far.example"}, 2, "does not accept mail (null MX)\n"},
		"by sender and client": {
			addressCmd{Address: "ann@corp.example", Sender: "x@robot.example", Client: "10.1.2.3"}, 0,
			"  robots: accepted\n  → delivered by transport nowhere\n",
		},
		"by the header": {
			addressCmd{Address: "ann@far.example", Header: []string{"X-Other: 1", "X-Team: sales"}}, 0,
			"  team: accepted\n  → delivered by transport nowhere\n",
		},
		"what is said": {addressCmd{Address: "ann@corp.example"}, 0, "  aliases: declined, no entry for this address\n"},
		"data": {
			addressCmd{Address: "ann@corp.example"}, 0, "  local: accepted\n  → delivered by transport nowhere\n    removes X-*\n    data ann\n",
		},
		"a list": {addressCmd{Address: "list@corp.example"}, 2, `    bounces go to <owner@corp.example>
`},
		"a list's fields": {addressCmd{Address: "list@corp.example"}, 2, "adds X-List: 1\n"},
		"nobody":          {addressCmd{Address: "void@far.example"}, 0, "  → discarded\n"},
		"a copy": {
			addressCmd{Address: "boss@corp.example"}, 0, "    boss@corp.example\n      journal: skipped, it has already handled this address\n",
		},
		"postmaster": {addressCmd{Address: "postmaster"}, 0, "postmaster@corp.example\n"},
	} {
		test.c.Config = path
		var out bytes.Buffer
		err := test.c.Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()})
		got := strings.ReplaceAll(out.String(), filepath.Dir(path), "DIR")
		if cli.ExitStatus(err) != test.status || !strings.Contains(got, test.want) {
			t.Errorf("%s: status %d, want %d and %q in\n%s", name, cli.ExitStatus(err), test.status, test.want, got)
		}
	}
}

// "test address" also shows the signatures, return path, retry rules, limits and egress settings.
func TestAddressShowsOutboundSettings(t *testing.T) {
	path := routedFile(t)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	more := `
retry: [{name: quick, errors: [refused, timeout], if: 'rcpt.domain == "far.example"', steps: [F 1h 5m]}]
sites: [{name: slow, if: 'site.hosts.exists(h, h == "mx1.far.example")', connections: 2}]
dkim: [{name: corp, domain: '"corp.example"', selector: '"s1"', key: '"dkim.key"'}, {name: next, domain: '"corp.example"', selector: '"s2"', key: '"dkim.key"'}]
batv: {if: 'sender.domain == "corp.example"', keys: {"1": batv.key}, key: "1"}
`
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	changed := strings.Replace(string(text), "discard: {}}]", "discard: {}}, {name: out, smtp: {helo: '\"out.corp.example\"'}}]", 1)
	changed = strings.Replace(changed, "mx: {}, tls: require}", "mx: {}, tls: require, transport: out}", 1)
	for name, text := range map[string][]byte{
		"quorumta.yaml": []byte(changed + more), "batv.key": []byte("secret\n"), "dkim.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}),
	} {
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	c := addressCmd{Address: "x@far.example", Sender: "ann@corp.example", Config: path}
	if err := c.Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"site mx1.far.example:25|mx2.far.example:25 out require helo=out.corp.example\n      outbound: EHLO out.corp.example\n      rule slow: 2 connections\n",
		"return path <prvs=1", "=ann@corp.example>\n", "signed: DKIM-Signature a=ed25519-sha256 d=corp.example s=s1\n    signed: DKIM-Signature a=ed25519-sha256 d=corp.example s=s2\n",
		"retry rule quick for refused, refused_A, refused_MX, timeout, timeout_A",
		"F 1h 5m\n", "default retry schedule for *: F 2h 15m, G 16h 1h 1.5, F 4d 6h\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

func TestAddressAsJSON(t *testing.T) {
	var out bytes.Buffer
	c := addressCmd{Address: "list@corp.example", Config: routedFile(t), JSON: true}
	if err := c.Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()}); cli.ExitStatus(err) != 2 {
		t.Errorf("Run() exited with %d, want 2: %v", cli.ExitStatus(err), err)
	}
	var a routeResult
	if err := json.Unmarshal(out.Bytes(), &a); err != nil {
		t.Fatal(err)
	}
	if a.Result != "expand" || a.Router != "list" || len(a.Children) != 3 || len(a.Steps) != 3 {
		t.Fatalf("output = %s, want router list to expand to 3 addresses in 3 steps", out.String())
	}
	ann, bob, again := a.Children[0], a.Children[1], a.Children[2]
	if ann.Result != "deliver" || len(ann.Hosts) != 3 || ann.ErrorsTo == nil ||
		*ann.ErrorsTo != "owner@corp.example" || bob.Result != "fail" || again.Result != "duplicate" {
		t.Errorf("output = %s, want one delivery with errors_to, one failure and one duplicate", out.String())
	}
}

// As on a node, an alias that leads back to itself is passed to the later routers.
func TestLoopsOfAliases(t *testing.T) {
	path := routedFile(t)
	aliases := "a: b\nb: a\nc: d\nd: e\ne: d\n"
	for i := range 12 { // each alias expands to all of them
		aliases += fmt.Sprintf("n%d: n0, n1, n2, n3, n4, n5, n6, n7, n8, n9, n10, n11\n", i)
	}
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), "aliases"), []byte(aliases), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, to := range []string{"c", "a", "n0"} {
		var out bytes.Buffer
		err := (&addressCmd{Address: to + "@corp.example", Config: path}).Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()})
		if got := out.String(); err != nil || !strings.Contains(got, "it has already handled this address") ||
			!strings.Contains(got, "delivered by transport nowhere") {
			t.Errorf("Run(%s) = %v, want the loop skipped and the mail delivered:\n%.3000s", to, err, got)
		}
	}
}

// Two spellings of a domain are the same recipient, but two spellings of a local part are not.
func TestDuplicatesIgnoreDomainSpelling(t *testing.T) {
	path := routedFile(t)
	text := "two: Smith@far.example, smith@FAR.example\none: x@b\u00fccher.example, x@xn--bcher-kva.example\n"
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), "aliases"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string]int{"two": 0, "one": 1} {
		var out bytes.Buffer
		_ = (&addressCmd{Address: to + "@corp.example", Config: path}).Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()})
		if got := strings.Count(out.String(), "duplicate of another recipient"); got != want {
			t.Errorf("%s: %d duplicates, want %d\n%s", to, got, want, out.String())
		}
	}
}

// Only hosts in the transport's IP address family are shown.
func TestAddressShowsOnlyHostsOfTransportFamily(t *testing.T) {
	path := routedFile(t)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	changed := strings.Replace(string(text), "discard: {}}]", "discard: {}}, {name: out, smtp: {ip: \"4\"}}]", 1)
	changed = strings.Replace(changed, "mx: {}, tls: require}", "mx: {}, tls: require, transport: out}", 1)
	changed = strings.Replace(changed, "  - {name: internet",
		"  - {name: six, if: rcpt.local == \"six\", hosts: [\"2001:db8::9\"], transport: out}\n  - {name: internet", 1)
	if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string]struct {
		text   string
		status int
	}{"x@far.example": {"[192.0.2.1]:25", 0}, "six@far.example": {"defers: 451 4.3.5 transport out cannot reach any IP address", 1}} {
		var out bytes.Buffer
		err := (&addressCmd{Address: to, Config: path}).Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()})
		if got := out.String(); cli.ExitStatus(err) != want.status || !strings.Contains(got, want.text) || strings.Contains(got, "[2001:db8::") {
			t.Errorf("Run(%s) = %v, want status %d, %q and no IPv6 host:\n%s", to, err, want.status, want.text, got)
		}
	}
}

// As on a node, mail that a router would send back to this relay is deferred.
func TestRouteToOwnListenerIsDeferred(t *testing.T) {
	path := routedFile(t)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, _, _ := strings.Cut(string(text), "routers:")
	for listener, want := range map[string]string{
		"127.0.0.1:2525": "4.4.6", ":2525": "4.4.6", "127.0.0.1:2526": "delivered", "/run/smtp.sock": "delivered",
	} {
		own := before + "listeners: [{name: own, address: \"" + listener + "\"}]\nrouters: [{name: back, hosts: [\"127.0.0.1:2525\"]}]\n"
		if err := os.WriteFile(path, []byte(own), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		c := addressCmd{Address: "x@far.example", Config: path}
		err := c.Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()})
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: want %s, got %v\n%s", listener, want, err, out.String())
		}
	}
}

func TestAddressRejectsInvalidArguments(t *testing.T) {
	path := routedFile(t)
	for name, c := range map[string]addressCmd{
		"no address": {Address: "a b"}, "null": {}, "client": {Address: "a@b.example", messageFlags: messageFlags{Client: "x"}},
		"sender": {Address: "a@b.example", messageFlags: messageFlags{Sender: "x y"}},
		"header": {Address: "a@b.example", messageFlags: messageFlags{Header: []string{"X Team: 1"}}},
	} {
		c.Config = path
		if err := c.Run(t.Context(), cli.Streams{Out: t.Output(), Err: t.Output()}); cli.ExitStatus(err) != cli.ExitUsage {
			t.Errorf("%s: Run() = %v, want a usage error", name, err)
		}
	}
}

func TestExpressions(t *testing.T) {
	path := routedFile(t)
	for expr, want := range map[string]string{
		`rcpt.domain in lists.ours`:                      "true\n",
		`client.ip in nets.inside && client.login == ""`: "false\n",
		`"<" + rcpt.address + "> " + sender.local`:       "<ann@corp.example> robot\n",
		`header.subject + "."`:                           ".\n",
		`rcpt.size`:                                      "!unknown name rcpt.size",
		`rcpt.local.split("@")[3]`:                       "!evaluate",
	} {
		var out bytes.Buffer
		c := expressionCmd{Expression: expr, Rcpt: "ann@corp.example", Config: path, Sender: "robot@x.example", Client: "192.0.2.1"}
		err := c.Run(cli.Streams{Out: &out, Err: t.Output()})
		if compileErr, ok := strings.CutPrefix(want, "!"); ok {
			if err == nil || !strings.Contains(err.Error(), compileErr) {
				t.Errorf("Run(%s) = %q, %v; want an error containing %q", expr, out.String(), err, compileErr)
			}
		} else if err != nil || out.String() != want {
			t.Errorf("Run(%s) = %q, %v; want %q", expr, out.String(), err, want)
		}
	}
}

// The note stays out of the standard output, which scripts read.
func TestAddressSaysThatItIgnoresReroutes(t *testing.T) {
	var out, notes bytes.Buffer
	err := (&addressCmd{Address: "ann@far.example", Config: routedFile(t)}).Run(t.Context(), cli.Streams{Out: &out, Err: &notes})
	if err != nil || !strings.Contains(notes.String(), "ignores active reroutes and suspensions") || strings.Contains(out.String(), "reroutes") {
		t.Errorf("Run() = %v with the output %q and the notes %q", err, &out, &notes)
	}
}
