package compile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config/strict"
	"quorumta/toolchain/relaycheck"
)

// describeDefects returns the messages of the harmful findings.
func describeDefects(findings []strict.Finding) (text string) {
	for _, x := range findings {
		if x.IsDefect {
			text += x.Message + "\n"
		}
	}
	return text
}

// The probe finds none of these openings, but they are defects too.
func TestLikelyOpeningsAreSuspected(t *testing.T) {
	const (
		lookups = "lookups: [{name: db, sql: {driver: postgres, dsn: 'host=127.0.0.1', query: 'select $1'}}, " +
			"{name: clients, pairs: 'scanner.example=RELAY'}, {name: mixed, pairs: '10.0.0.5=RELAY spam.example=REJECT'}]\nrouters:"
		claim     = "rule x can accept mail for any domain only because of what the client claims"
		denyByDB  = `{name: deny, if: '!(rcpt.domain in lookups.db)', do: reject`
		setByHelo = `{name: a, if: 'client.helo.startsWith("[10.")', set: {printer: "yes"}}, {name: b, if: client.ip in nets.trusted, set: {own: "yes"}},`
	)
	bySender := acceptIf("sender in lookups.db")
	for _, c := range []struct {
		rules string
		edits []string
		want  string
	}{
		{acceptTrusted + acceptOurs, []string{"10.0.0.0/8", "172.16.0.0/12, 172.32.0.0/16, 192.168.0.0/15"}, ""},
		{acceptTrusted, []string{"10.0.0.0/8", "172.0.0.0/8"}, "replace 172.0.0.0/8, or a similar network, with 172.16.0.0/12"},
		{acceptIf("client.ip in nets.trusted && sender.domain in lists.ours"), []string{"10.0.0.0/8", "192.0.0.0/8"}, "with 192.168.0.0/16"},
		{acceptIf("client.ip in nets.trusted && rcpt.domain in lists.ours"), []string{"10.0.0.0/8", "192.0.0.0/8"}, ""},
		{acceptTrusted, []string{"10.0.0.0/8", "172.0.0.0/8", `":25"`, `":25", open_relay: true`}, ""},
		{bySender, nil, claim},
		{bySender, []string{"connect: []", "content: [{name: c, if: '!(client.ip in nets.trusted)', do: reject}], connect: []"}, ""},
		{bySender, []string{"connect: []", "content: [{name: c, if: 'message.size > 1000', do: reject}], connect: []"}, claim},
		{`{name: ask, verdict: 'policy_service("127.0.0.1:9")'},` + bySender, nil, ""},
		{bySender, []string{`":25"`, `"127.0.0.1:25"`}, claim},
		{bySender, []string{`":25"`, `":25", open_relay: true`}, ""},
		{bySender, []string{"connect: []", "connect: [{name: others, if: '!(client.ip in nets.trusted)', do: reject}]"}, ""},
		{acceptIf(`client.helo.startsWith("[10.")`), nil, claim},
		{acceptIf(`sender == "a@corp.example" && client.helo == "b.corp.example"`), nil, claim},
		{acceptIf(`client.ip in nets.trusted && sender in lookups.db || rcpt in lookups.db`), nil, ""},
		{acceptIf(`["a.example", "b.example"].exists(d, rcpt.domain.endsWith(d))`), nil, ""},
		{acceptIf(`["[10.", "[192."].exists(p, client.helo.startsWith(p))`), nil, claim},
		{acceptIf(`client.login != "" ? sender in lookups.db : rcpt.domain in lists.ours`), nil, ""},
		{acceptIf(`client.login == "" ? sender in lookups.db : true`), nil, claim},
		{acceptIf(`client.login != "" && sender in lookups.db`), nil, ""},
		{acceptIf(`sender.domain in lists.ours && spf.result == "pass"`), nil, ""},
		{`{name: x, if: sender in lookups.db, do: accept, final: false},` + acceptOurs, nil, ""},
		{`{name: x, if: sender in lookups.db, do: accept, dry_run: true},`, nil, ""},
		{`{name: deny, if: '!(sender in lookups.db)', do: reject},` + acceptRest, nil, "the refusals before it (deny)"},
		{`{name: x, if: 'client.helo.startsWith("NPI")', verdict: lookups.clients.find(sender)}`, nil, claim},
		{`{name: x, verdict: lookups.mixed.find(sender)}`, nil, ""},
		{`{name: x, verdict: lookups.db.find(sender)}`, nil, ""},
		{`{name: x, verdict: 'lookups.clients.find(client.name, lookups.mixed.find(sender))'}`, nil, ""},
		{setByHelo + acceptIf(`vars.printer == "yes"`), nil, claim},
		{setByHelo + acceptIf(`vars.own == "yes"`), nil, ""},
		{`{name: a, if: client.ip in nets.trusted, application: erp},` + acceptIf(`message.application == "erp"`), nil, ""},
		{denyByDB + "}," + acceptRest, nil, ""},
		{denyByDB + ", on_error: skip}," + acceptRest, nil, "rule deny denies relaying but has on_error: skip"},
		{denyByDB + ", on_error: skip}," + acceptOurs, nil, ""},
		{askRouters + bySender, []string{"name: out,", "name: out, if: rcpt.domain in lists.ours,"}, ""},
	} {
		f, rcpt := relayPolicy(t, c.rules, append(c.edits, "routers:", lookups)...)
		got := describeDefects(relaycheck.NewAnalysis(f, newClientClassifier(f, rcpt)).LikelyErrors(&f.Listeners[0]))
		if strings.Contains(got, "may be an open relay") != (c.want != "") || !strings.Contains(got, c.want) || strings.Contains(got, "open_relay") {
			t.Errorf("%s with %q: Suspicions() = %q, want %q", c.rules, c.edits, got, c.want)
		}
		if found := OpenRelayWarnings(f, rcpt); len(found) > 0 {
			t.Errorf("%s with %q: Open() = %q, want no open relay", c.rules, c.edits, found)
		}
	}
}

func TestSuspicionsReadATableOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "access")
	if err := os.WriteFile(path, []byte("spam.example REJECT\npartner.example RELAY\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, rcpt := relayPolicy(t, `{name: x, verdict: lookups.t.find(sender)}`, "routers:", "lookups: [{name: t, file: "+path+"}]\nrouters:")
	analysis := relaycheck.NewAnalysis(f, newClientClassifier(f, rcpt))
	first := describeDefects(analysis.LikelyErrors(&f.Listeners[0]))
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if second := describeDefects(analysis.LikelyErrors(&f.Listeners[0])); second != first || !strings.Contains(first, "what the client claims") {
		t.Errorf("Suspicions() = %q, and %q without the file; want the same warning", first, second)
	}
}

// An open relay admits the neighbors of every network, which proves a mistyped one only if another rule admits them.
func TestMistypedNetworkBehindAnOpening(t *testing.T) {
	bySender := acceptIf("sender.domain in lists.ours")
	for _, c := range []struct {
		rules, trusted string
		want           int
	}{
		{acceptTrusted + bySender, "172.0.0.0/8", 1},
		{acceptTrusted + bySender, "172.16.0.0/12", 0},
		{acceptTrusted, "0.0.0.0/0", 0},
	} {
		f, rcpt := relayPolicy(t, c.rules, "10.0.0.0/8", c.trusted)
		got := relaycheck.NewAnalysis(f, newClientClassifier(f, rcpt)).MistypedNetworkFindings(&f.Listeners[0])
		if len(got) != c.want {
			t.Errorf("%s with %s: MistakesBehindOpening() = %q, want %d defects", c.rules, c.trusted, describeDefects(got), c.want)
		}
	}
}
