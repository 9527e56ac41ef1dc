package compile

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/lookup"
	"quorumta/smtp/rules"
	"quorumta/toolchain/relaycheck"
)

// Rules for accessPolicy.
const (
	byClient    = `{name: clients, verdict: lookups.access.find(client.ip)},`
	bySender    = `{name: senders, verdict: lookups.access.find(sender)},`
	byRecipient = `{name: recipients, verdict: lookups.access.find(rcpt)},`
)

// accessPolicy is like relayPolicy, with a table of comma-separated entries and a router for corp.example.
func accessPolicy(t *testing.T, rules, options, entries string) (*config.File, []rules.Rule) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "access")
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(entries, ", ", "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	const router = "{name: in, if: rcpt.domain in lists.ours, hosts: [in.example]},"
	return relayPolicy(t, rules, "routers: [", fmt.Sprintf("lookups: [{name: access, file: %q, %s}]\nrouters: [%s", path, options, router))
}

// decideMail evaluates the rules for mail from app@shop.example.
func decideMail(t *testing.T, rcpt []rules.Rule, client netip.Addr, to string) (rules.Outcome, error) {
	f := &policy.Input{ClientIP: client, ClientName: "pc.lan.example", Sender: mail.Address{Local: "app", Domain: "shop.example"}}
	f.Rcpt, _ = mail.ParseAddress(to)
	f.Queries = policy.NewQueryCache(t.Context(), time.Minute, nil)
	return rules.Decide(rcpt, f, nil)
}

func TestHoldBelowABroaderEntry(t *testing.T) {
	const (
		refused  = "reject clients " + policy.HoldDeniesRelayNote
		compared = `{name: clients, if: 'lookups.access.find(client.ip) == "HOLD"', do: hold},`
	)
	for _, c := range []struct{ rules, options, entries, want string }{
		{byClient, "", "10 RELAY, 10.1 hold for review, 10.1.2.3 HOLD", "hold clients"},
		{byClient, `tag: "Connect:"`, "10.1.2.3 RELAY, Connect:10.1.2.3 HOLD", "hold clients"},
		{byClient, "form: nets", "10.1.2.0/24 HOLD, 10.0.0.0/8 RELAY", "hold clients"},
		{byClient, "form: patterns", `/\.3$/ HOLD, /^10\./ RELAY`, "hold clients"},
		{`{name: clients, verdict: 'lookups.access.find([client.name, client.ip])'}`, "", "pc.lan.example HOLD, 10 RELAY", "hold clients"},
		{compared + acceptIf(`lookups.access.find(client.ip) == "RELAY"`), "", "10 RELAY, 10.1 HOLD", "hold clients"},
		{holdAll + byClient, "", "10 RELAY, 10.1 HOLD", "hold held"},
		{byClient + acceptTrusted, "", "10 REJECT, 10.1 HOLD", "hold clients"},
		{byClient, "", "10 RELAY, 10.1 REJECT, 10.1.2 HOLD", refused},
		{byClient, "", "10 OK, 10.1 HOLD", refused},
		{byClient, "form: nets", "10.0.0.0/8 HOLD, 192.0.2.0/24 RELAY", refused},
		{byClient + `{name: rest, do: reject}`, "", "10 HOLD", "reject rest (instead of the hold of rule clients)"},
		{holdAll + acceptIf(`!(client.ip in lookups.access) && client.ip in nets.trusted`), "", "10 HOLD", "reject held " + policy.HoldDeniesRelayNote},
	} {
		_, rcpt := accessPolicy(t, c.rules, c.options, c.entries)
		o, err := decideMail(t, rcpt, insider, "bob@far.example")
		if got := string(o.Verdict) + " " + o.Rule; got != c.want || err != nil {
			t.Errorf("%s with %s: %s, %v; want %s", c.rules, c.entries, got, err, c.want)
		}
	}
}

// Adding holds to a table of RELAY entries neither admits nor refuses any mail.
func TestGeneratedHoldsKeepPermissions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		var all, relaying []string
		for key := range strings.FieldsSeq("10 10.1 10.1.2.3 203.0 203.0.113.9 corp.example bob@corp.example bob@far.example") {
			switch random.IntN(4) {
			case 0:
				all = append(all, key+" RELAY")
				relaying = append(relaying, key+" RELAY")
			case 1, 2:
				all = append(all, key+" HOLD")
			}
		}
		_, with := accessPolicy(t, byClient+byRecipient, "", strings.Join(all, ", "))
		_, without := accessPolicy(t, byClient+byRecipient, "", strings.Join(relaying, ", "))
		for _, client := range []netip.Addr{insider, outsider} {
			for _, to := range []string{"bob@corp.example", "bob@far.example", "bob%far.example@corp.example"} {
				got, err := decideMail(t, with, client, to)
				want, _ := decideMail(t, without, client, to)
				if err != nil || (got.Verdict == policy.Hold || got.Verdict == policy.Accept) != (want.Verdict == policy.Accept) {
					t.Errorf("%q: mail from %v to %s: %+v, %v; without the holds: %+v", all, client, to, got.Decision, err, want.Decision)
				}
			}
		}
	}
}

// accessSource is a directory that holds bob in every domain, and fails for the domains that it lacks.
type accessSource map[string][]string

func (s accessSource) Lookup(_ context.Context, key string) ([]string, error) {
	if strings.HasPrefix(key, "bob@") {
		return []string{"HOLD"}, nil
	}
	if values, ok := s[key]; ok {
		return values, nil
	}
	return nil, errors.New("the directory is down")
}

func (accessSource) Close() error { return nil }

func TestHoldInADirectory(t *testing.T) {
	f, rcpt := accessPolicy(t, byRecipient, "", "")
	source := accessSource{"corp.example": {"RELAY"}, "far.example": nil}
	f.Env().Bind(nil, nil, map[string]policy.Table{"access": remoteTable{lookup.NewTable(lookup.Options{Source: source}), []string{"address", "domain"}}})
	for to, want := range map[string]policy.Verdict{"bob@corp.example": policy.Hold, "bob@far.example": policy.Reject, "bob@down.example": ""} {
		if o, err := decideMail(t, rcpt, outsider, to); o.Verdict != want || (err != nil) != (want == "") {
			t.Errorf("mail to %s: %+v, %v; want %q", to, o.Decision, err, want)
		}
	}
}

func TestHoldHidesNoOpening(t *testing.T) {
	if len(OpenRelayWarnings(accessPolicy(t, byClient, "form: patterns", "/./ HOLD, /./ RELAY"))) == 0 {
		t.Error("Open() finds nothing, although a release would relay anyone's mail")
	}
}

func TestWarningsAboutRefusedHolds(t *testing.T) {
	const holdTrusted = `{name: staging, if: client.ip in nets.trusted, do: hold},`
	for _, c := range []struct{ rules, options, entries, want string }{
		{holdTrusted + acceptOurs, "", "", "staging holds the mail that 10.0.0.0/8 sends"},
		{holdTrusted + acceptTrusted, "", "", ""},
		{holdTrusted + askRouters + acceptOurs, "", "", "10.0.0.0/8"},
		{holdTrusted + acceptIf("client.ip in nets.trusted && sender.domain in lists.ours"), "", "", ""},
		{strings.Replace(holdTrusted, "}", ", final: false}", 1) + acceptOurs, "", "", ""},
		{byClient, "", "10.30 RELAY, 10.30.0.7 HOLD", ""},
		{byClient, `tag: "Connect:"`, "Connect:10.30 RELAY, Connect:10.30.0.7 HOLD, Connect:10.40 HOLD", "10.40"},
		{byClient, "form: nets", "2001:db8::/32 HOLD", "2001:db8::/32"},
		{bySender + acceptTrusted, "", "app@corp.example HOLD, 192.0.2 HOLD", ""},
		{byRecipient + acceptTrusted, "", "far.example HOLD", ""},
		{byRecipient + acceptTrusted, "", "bob@corp.example HOLD", "inbound mail for bob@corp.example"},
		{byRecipient, "", "bob@corp.example HOLD, corp.example RELAY", ""},
	} {
		f, rcpt := accessPolicy(t, c.rules, c.options, c.entries)
		got := strict.Lines(relaycheck.HoldWarnings(f, newClientClassifier(f, rcpt)))
		if slices.ContainsFunc(got, func(w string) bool { return strings.Contains(w, c.want) }) != (c.want != "") {
			t.Errorf("%s with %s: HoldWarnings() = %q, want %q", c.rules, c.entries, got, c.want)
		}
	}
}
