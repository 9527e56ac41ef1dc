package compile

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp/rules"
)

const relayBase = `node: n1
hostname: mx.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: domains, cert: domains, key: domains}}
nets: {trusted: [10.0.0.0/8], all: [0.0.0.0/0], filed: {file: nets}}
lists: {ours: {file: domains}}
listeners: [{name: mx, address: ":25"}]
routers: [{name: out, hosts: [out.example]}]
policy: {connect: [], rcpt: [RULES]}
`

// Rules for relayPolicy.
const (
	acceptTrusted  = `{name: trusted, if: client.ip in nets.trusted, do: accept},`
	acceptOurs     = `{name: ours, if: rcpt.domain in lists.ours, do: accept},`
	askRouters     = `{name: unknown, verdict: rcpt.refusal},`
	holdAll        = `{name: held, do: hold},`
	acceptFiltered = `{name: filtered, if: client.listener == "filtered", do: accept},`
	acceptRest     = `{name: rest, do: accept}`
)

func acceptIf(condition string) string { return "{name: x, if: '" + condition + "', do: accept}," }

// relayPolicy loads relayBase with the recipient rules, after replacing pairs of old and new text.
func relayPolicy(t *testing.T, rules string, edits ...string) (*config.File, []rules.Rule) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"quorumta.yaml": strings.NewReplacer(append(edits, "RULES", rules)...).Replace(relayBase),
		"domains":       "# ours\ncorp.example\n", "nets": "0.0.0.0/1\n128.0.0.0/1\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, err := config.Load(filepath.Join(dir, "quorumta.yaml"), "")
	if err != nil {
		t.Fatal(err)
	}
	tables, _ := NewTableCache(noop.Meter{})
	_, openErr := tables.Open(f)
	rcpt, err := Stage(f, f.Policy.RCPT)
	if err := errors.Join(openErr, err); err != nil {
		t.Fatal(err)
	}
	return f, rcpt
}

func TestOpenRelaysAreFoundByTheirOutcome(t *testing.T) {
	for _, test := range []struct {
		rules string
		edits []string
		open  bool
	}{
		{acceptTrusted + acceptOurs, nil, false},
		{acceptTrusted, []string{"10.0.0.0/8", `192.0.2.0/24, 198.51.100.0/24, 203.0.113.0/24, 28.0.0.0/8, "2001:db8::/32"`}, false},
		{acceptTrusted, []string{"10.0.0.0/8", `0.0.0.0/0, "::/0"`}, true},
		{acceptTrusted, []string{"10.0.0.0/8", "0.0.0.0/0"}, true},
		{acceptTrusted, []string{"10.0.0.0/8", "0.0.0.0/1"}, true},
		{acceptTrusted, []string{"10.0.0.0/8", `"2000::/3"`}, true},
		{acceptTrusted, []string{`":25"`, `":25", proxy: all`}, true},
		{acceptTrusted, []string{`":25"`, `":25", proxy: trusted`}, false},
		{acceptIf("client.ip in nets.filed"), nil, true},
		{acceptIf("!(client.ip in nets.trusted)"), nil, true},
		{acceptIf("client.ip in nets.trusted && sender.domain in lists.ours"), nil, false},
		{acceptIf("client.ip in nets.trusted || sender.domain in lists.ours"), nil, true},
		{acceptIf(`sender == "scan@corp.example"`), nil, true},
		{acceptIf(`sender == ""`), nil, true},
		{acceptIf(`client.helo.endsWith(".corp.example")`), nil, true},
		{acceptIf(`client.name.endsWith(".corp.example")`), nil, false},
		{acceptIf(`sender.local == "scanner"`), nil, true},
		{acceptIf(`client.helo == "scanner1"`), nil, true},
		{acceptIf(`sender.local.matches("^scanner[0-9]+$")`), nil, true},
		{acceptIf(`sender.local.matches(r"^\d{4}$")`), nil, true},
		{acceptIf(`sender.local.matches("^(scan|fax)\\.\\w+$")`), nil, true},
		{acceptIf(`matches(sender.address, "(?i)^mfp\\d+@[a-z]+[.]example$")`), nil, true},
		{acceptIf(`client.helo.matches("^printer[0-9]{2}[.]")`), nil, true},
		{acceptIf(`client.name.matches("^printer[0-9]{2}[.]")`), nil, false},
		{acceptIf(`sender.local.matches("^scanner[0-9]+$") && client.ip in nets.trusted`), nil, false},
		{acceptIf(`sender.local.matches("^scanner[0-9]+$") && sender.domain == "corp.example"`), nil, true},
		{acceptIf(`sender.local.matches("^scanner[0-9]+$") && sender.domain.matches("^[a-z]+[.]example$")`), nil, true},
		{acceptIf(`sender.local in ["scanner", "fax"] && sender.domain in lists.ours`), nil, true},
		{acceptIf(`sender.local == "scanner" && sender.domain in lists.ours && spf.result == "pass"`), nil, false},
		{acceptIf(`sender.local.endsWith("-mfp")`), nil, true},
		{acceptIf(`sender.domain in lists.ours && spf.result == "pass"`), nil, false},
		{acceptIf(`sender.local == "scanner" && spf.result == "pass"`), nil, true},
		{acceptIf(`spf.result == "pass"`), nil, true},
		{holdAll + acceptTrusted, nil, false},
		{holdAll + acceptRest, nil, true},
		{acceptFiltered, []string{`":25"`, `":25"}, {name: filtered, address: "127.0.0.1:10025"`}, false},
		{acceptFiltered, []string{`":25"`, `"127.0.0.1:25"}, {name: filtered, address: "[::1]:10025"`}, false},
		{acceptFiltered, []string{`":25"`, `":25"}, {name: filtered, address: "127.0.0.1:10025", proxy: trusted`}, true},
		{acceptFiltered, []string{`":25"`, `":25"}, {name: filtered, address: ":10025"`}, true},
		{acceptRest, []string{`":25"`, `"127.0.0.1:25"}, {name: filtered, address: "127.0.0.1:10025"`}, true},
		{acceptRest, []string{`":25"`, `"127.0.0.1:25"`}, true},
		{acceptIf("client.tls"), nil, true},
		{acceptIf("!client.tls"), nil, true},
		{acceptRest, nil, true},
		{acceptRest, []string{`":25"`, `":25", open_relay: true`}, false},
		{acceptRest, []string{"connect: []", "connect: [{name: others, if: '!(client.ip in nets.trusted)', do: reject}]"}, false},
		{askRouters + acceptRest, nil, true},
		{askRouters + acceptRest, []string{"name: out,", "name: out, if: rcpt.domain in lists.ours,"}, false},
	} {
		if found := OpenRelayWarnings(relayPolicy(t, test.rules, test.edits...)); (len(found) > 0) != test.open {
			t.Errorf("%s with %q: Open() = %q, want an open relay: %v", test.rules, test.edits, found, test.open)
		}
	}
}

func TestOpeningIsFoundAnywhereInATable(t *testing.T) {
	const byVerdict = `{name: x, verdict: lookups.access.find(sender)}`
	path := filepath.Join(t.TempDir(), "access")
	for _, c := range []struct{ rule, options, others, entry string }{
		{byVerdict, "", "a%d.example REJECT", "corp.example RELAY"},
		{byVerdict, "", "a%d.example OK", "z.example\n\trelay"},
		{byVerdict, "", "10.1.1.%d RELAY", "scanner@ RELAY"},
		{byVerdict, `tag: "Own:"`, "To:a%d.example RELAY", "Own:.corp.example RELAY"},
		{byVerdict, "form: patterns", `/@a%d\.example$/ REJECT`, `/^(scan|fax)[0-9]+@[^.]+\.example$/ RELAY`},
		{acceptIf(`lookups.access.find(sender) == "yes"`), "", "a%d.example no", "corp.example yes"},
		{acceptIf(`client.helo in lookups.access`), "", "a%d@corp.example x", "scanner x"},
	} {
		var others []string
		for i := range 2000 {
			others = append(others, fmt.Sprintf(c.others, i))
		}
		for _, position := range []int{-1, 0, 3, 1000, 2000} {
			lines := others
			if position >= 0 {
				lines = slices.Insert(slices.Clone(others), position, c.entry)
			}
			if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
				t.Fatal(err)
			}
			lookup := fmt.Sprintf("lookups: [{name: access, file: %q, %s}]\nrouters:", path, c.options)
			if found := OpenRelayWarnings(relayPolicy(t, c.rule, "routers:", lookup)); (len(found) > 0) != (position >= 0) {
				t.Errorf("%q at position %d: Open() = %q", c.entry, position, found)
			}
		}
	}
}

func TestEachKindOfSampleFindsOpenings(t *testing.T) {
	for _, c := range []struct {
		rules, entries string
	}{
		{acceptRest, ""},
		{acceptIf(`sender.local == "scanner" || sender.domain in lists.ours`), ""},
		{bySender, "a.example OK, b.example OK, c.example RELAY"},
		{bySender, "a.example OK, b.example OK, c.example OK, d.example RELAY"},
		{acceptIf(`sender.local == "scanner"`), ""},
		{acceptIf(`sender.local.matches("^scanner[0-9]+$")`), ""},
		{acceptIf(`sender.local == "scanner" && sender.domain in lists.ours`), ""},
		{acceptIf(`client.helo.startsWith("NPI")`), ""},
	} {
		f, rcpt := accessPolicy(t, c.rules, "", c.entries)
		if found := OpenRelayWarnings(f, rcpt); len(found) != 1 {
			t.Errorf("%s with %s: found %q, want an opening", c.rules, c.entries, found)
		}
	}
}

func TestHoldIsFinalButPermitsNoRelaying(t *testing.T) {
	const (
		rejectSender = `{name: sender, if: sender.local == "app", do: reject},`
		denyRelaying = `{name: relaying, if: '!(rcpt.domain in lists.ours)', do: reject},`
	)
	sources := &policy.Sources{Rejection: func(_ context.Context, f *policy.Input) (string, error) {
		return map[string]string{"far.example": "550 5.1.1 No route"}[f.Rcpt.Domain], nil
	}}
	for _, hold := range []string{holdAll, `{name: held, if: sender.local == "app", verdict: '"HOLD"'},`} {
		for _, later := range []string{
			acceptTrusted + acceptOurs,
			rejectSender + acceptTrusted + acceptOurs,
			rejectSender + acceptTrusted + denyRelaying + acceptRest,
			acceptTrusted + askRouters + acceptRest,
			`{name: again, do: hold},` + acceptIf("client.ip in nets.trusted && sender.domain in lists.ours") + acceptOurs,
		} {
			_, rcpt := relayPolicy(t, hold+later)
			for _, client := range []netip.Addr{insider, outsider} {
				for _, to := range []string{"bob@corp.example", "bob@far.example", "bob%far.example@corp.example"} {
					f := &policy.Input{ClientIP: client, Sender: mail.Address{Local: "app", Domain: "corp.example"}}
					f.Rcpt, _ = mail.ParseAddress(to)
					f.Queries = policy.NewQueryCache(t.Context(), time.Minute, sources)
					o, err := rules.Decide(rcpt, f, nil)
					want := client == insider || to == "bob@corp.example"
					if err != nil || o.Verdict == policy.Accept || (o.Verdict == policy.Hold) != want {
						t.Errorf("%s: mail from %v to %s: %+v, %v; want a hold: %v", hold+later, client, to, o.Decision, err, want)
					}
				}
			}
		}
	}
}

// The addresses of a client in nets.trusted, and of one that is only in nets.all.
var insider, outsider = netip.MustParseAddr("10.1.2.3"), netip.MustParseAddr("203.0.113.9")

func TestOwnClients(t *testing.T) {
	for rules, want := range map[string]bool{
		acceptTrusted + acceptOurs: true,
		askRouters + acceptTrusted: true,
		acceptOurs:                 false,
		askRouters + acceptRest:    false,
		acceptIf("client.ip in nets.trusted && sender.domain in lists.ours"):                 true,
		acceptIf("client.ip in nets.trusted && rcpt.domain in lists.ours"):                   true,
		`{name: x, if: client.ip in nets.trusted, do: reject},` + acceptOurs:                 false,
		`{name: x, if: client.ip in nets.trusted, application: erp},` + acceptOurs:           true,
		`{name: x, if: sender.local == "erp", application: erp},` + acceptOurs:               false,
		`{name: x, if: '!(client.ip in nets.trusted)', application: internet},` + acceptOurs: false,
	} {
		clients := newClientClassifier(relayPolicy(t, rules))
		for addr, want := range map[netip.Addr]bool{insider: want, outsider: false} {
			f := &policy.Input{
				ClientIP: addr, Listener: "mx",
				Sender: mail.Address{Local: "erp", Domain: "corp.example"}, Rcpt: mail.Address{Local: "ann", Domain: "corp.example"},
			}
			if got := [3]bool{clients.IsOwn(f), clients.IsOwnMail(f), clients.IsOwnAddress(addr)}; got != [3]bool{want, want, want} {
				t.Errorf("%s: %v is ours by connection, mail and address: %v, want %v", rules, addr, got, want)
			}
		}
	}
}

func TestEmbeddedDestinations(t *testing.T) {
	const blocked = `{name: blocked, if: 'rcpt.domain == "rival.example" || !dns.takes_mail(rcpt.domain)', do: reject},`
	errLookup := errors.New("the resolver is down")
	sources := &policy.Sources{
		AcceptsMail: func(_ context.Context, domain string) (bool, error) {
			if domain == "down.example" {
				return false, errLookup
			}
			return strings.HasSuffix(domain, ".example"), nil
		},
		Rejection: func(_ context.Context, f *policy.Input) (string, error) {
			if f.Rcpt.Domain == "corp.example" {
				return "", nil
			}
			return "550 5.1.1 No route", nil
		},
	}
	for _, inbound := range []string{acceptOurs, askRouters + acceptRest} {
		_, rcpt := relayPolicy(t, blocked+acceptTrusted+inbound)
		accepts := func(client netip.Addr, local string) (bool, error) {
			f := &policy.Input{ClientIP: client, Rcpt: mail.Address{Local: local, Domain: "corp.example"}}
			f.Queries = policy.NewQueryCache(t.Context(), time.Minute, sources)
			o, err := rules.Decide(rcpt, f, nil)
			return o.Verdict == policy.Accept, err
		}
		for locals, want := range map[string][2]bool{
			"ann SRS0=a+/b=XY=far.example=bob list+bob=far.example ann%corp.example corp.example!ann": {true, true},
			"bob%far.example bob@far.example far.example!bob bob%far bob% !bob bob%[192.0.2.1]":       {true, false},
			"bob%far.example%corp.example corp.example!far.example!bob far.example!bob%corp.example":  {true, false},
			"SRS0=a=XY=corp.example=bob%far.example list+bob%far.example list-bob%40far.test":         {true, false},
			"bob%rival.example RIVAL.example!bob":                                                     {false, false},
		} {
			for local := range strings.FieldsSeq(locals) {
				for i, client := range []netip.Addr{insider, outsider} {
					if got, err := accepts(client, local); got != want[i] || err != nil {
						t.Errorf("%s: %s from %v: accepted %v, %v; want %v", inbound, local, client, got, err, want[i])
					}
				}
			}
		}
		if _, err := accepts(outsider, "bob%down.example"); !errors.Is(err, errLookup) {
			t.Errorf("a failed lookup gives %v, want its error", err)
		}
	}
}

func TestExplicitConnectionLimitAppliesToOwnClients(t *testing.T) {
	for limits, want := range map[string]int{"{}": 1000, "{connections: 300}": 150, "{per_client: 50}": 50} {
		if f, _ := relayPolicy(t, acceptTrusted, "routers:", "limits: "+limits+"\nrouters:"); f.MaxConnectionsPerOwnClient() != want {
			t.Errorf("limits: %s: PerOwnClient() = %d, want %d", limits, f.MaxConnectionsPerOwnClient(), want)
		}
	}
}
