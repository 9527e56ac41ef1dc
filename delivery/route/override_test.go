package route

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"quorumta/dns"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/security/tlspolicy"
)

func TestRerouteKeepsTheProtectionsOfTheNormalRoute(t *testing.T) {
	transports := HostTemplates{Transports: map[string]TransportInfo{"wrapped": {ImplicitTLS: true}, "lmtp": {LMTP: true}}}
	named := func(name, host string, r Router) Router {
		r.Name = name
		r.If = condition(t, fmt.Sprintf("rcpt.local == %q", name))
		r.HostOptions.Templates = transports
		if host != "" {
			r.Hosts = [][]string{{host}}
		}
		return r
	}
	routers := table(t,
		named("bank", "nowhere.example", Router{TLS: TLSVerify, Transport: "bank", Recipient: RecipientSettings{Remove: []string{"X-Secret"}}}),
		named("mx", "", Router{MX: true, TLS: TLSRequire, TLSRequirements: tlspolicy.Requirements{DANE: tlspolicy.DANERequire}}),
		named("smtps", "192.0.2.1:465", Router{}),
		named("wrapped", "192.0.2.2", Router{Transport: "wrapped"}),
		named("lmtp", "192.0.2.3", Router{Transport: "lmtp", TLS: TLSOff}),
		named("box", "", Router{Accept: "maildir"}),
		named("two", "", Router{HostOptions: HostOptions{Upstreams: []Upstream{
			{Hosts: [][]string{{"192.0.2.4"}}, Transport: "first", TLS: TLSRequire},
			{Hosts: [][]string{{"192.0.2.5"}}, Transport: "second"},
		}}}),
		Router{Name: "broken", If: condition(t, `rcpt.local == "broken" && int(rcpt.domain) > 0`), Hosts: [][]string{{"192.0.2.6"}}},
		Router{Name: "rest", Hosts: [][]string{{"192.0.2.7"}}},
	)
	for request, want := range map[string]string{
		"bank 192.0.2.9":                   "verify bank unlisted X-Secret",
		"bank 192.0.2.9/tls=try":           "try bank unlisted X-Secret",
		"bank 192.0.2.7":                   "verify smtp X-Secret",
		"mx 192.0.2.9":                     "require smtp unlisted dane",
		"mx 192.0.2.9/tls=off":             "off smtp unlisted",
		"smtps 192.0.2.9":                  "require smtp unlisted",
		"wrapped 192.0.2.9":                "require smtp unlisted",
		"lmtp 192.0.2.9":                   "try smtp unlisted",
		"box 192.0.2.9":                    "try smtp unlisted",
		"two 192.0.2.5":                    "require second",
		"broken 192.0.2.9":                 "verify smtp unlisted dane",
		"ann 192.0.2.5":                    "try smtp unlisted",
		"ann 192.0.2.7":                    "try smtp",
		"ann 192.0.2.7:2525":               "try smtp unlisted",
		"ann 192.0.2.7 192.0.2.9":          "try smtp unlisted",
		"bank 192.0.2.9/tls=none":          "deferred",
		"bank 192.0.2.9/tls=off 192.0.2.8": "deferred",
	} {
		words := strings.Fields(request)
		d := routers.Route(t.Context(), Request{Input: facts(words[0] + "@slow.example"), OverrideHosts: words[1:]})
		got := []string{string(d.Target.TLS), d.Target.Transport}
		if d.Kind == Defer {
			got = []string{"deferred"}
		}
		if d.Target.Unlisted {
			got = append(got, "unlisted")
		}
		if d.Target.TLSRequirements.DANE == tlspolicy.DANERequire {
			got = append(got, "dane")
		}
		if got := strings.Join(append(got, d.Handling.Remove...), " "); got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}

func TestRerouteChangesNoRecipient(t *testing.T) {
	only := func(local string) *policy.Condition { return condition(t, fmt.Sprintf("rcpt.local == %q", local)) }
	routers := table(t,
		Router{Name: "unknown", If: condition(t, `rcpt.local == "unknown" && int(rcpt.domain) > 0`), Hosts: [][]string{{"192.0.2.6"}}},
		Router{Name: "alias", If: only("alias"), Redirect: &Redirect{Data: text(t, `"ann@x.example, |archive"`), Commands: "pipe"}},
		Router{Name: "gone", If: only("gone"), Redirect: &Redirect{Data: text(t, `":fail: has left"`)}},
		Router{Name: "deputy", If: only("boss"), Redirect: &Redirect{Data: text(t, `"deputy@x.example"`), Unseen: true}},
		Router{Name: "archive", If: only("audited"), Hosts: [][]string{{"192.0.2.8"}}, Flow: Flow{Unseen: true}},
		Router{Name: "rest", Hosts: [][]string{{"192.0.2.7"}}},
	)
	for _, c := range []struct {
		local, expandedBy, item string
		kind                    Kind
		router                  string
	}{
		{"ann", "", "", Deliver, OverrideName},
		{"alias", "", "", Expand, "alias"},
		{"alias", "alias", "|archive", Deliver, "alias"},
		{"gone", "", "", Fail, "gone"},
		{"boss", "", "", Expand, "deputy"},
		{"boss", "deputy", "", Deliver, OverrideName},
		{"audited", "", "", Expand, "archive"},
		{"audited", "archive", copyItemPrefix + "archive", Deliver, "archive"},
		{"audited", "archive", "", Deliver, OverrideName},
		{"unknown", "", "", Defer, "unknown"}, // it may be an alias
	} {
		q := Request{Input: facts(c.local + "@slow.example"), Item: c.item, OverrideHosts: []string{"192.0.2.9"}}
		if c.expandedBy != "" {
			q.Ancestors = []Ancestor{{Address: q.Input.Rcpt, Router: c.expandedBy}}
		}
		if d := routers.Route(t.Context(), q); d.Kind != c.kind || d.Router != c.router {
			t.Errorf("%+v: router %q has %s it", c, d.Router, verdictNames[d.Kind])
		}
	}
}

// signedZone is a tlspolicy.DANEResolver in which every host has a TLSA record.
type signedZone struct{}

func (signedZone) LookupHost(_ context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	return nil, dns.Origin{Name: dns.Canonical(name), Secure: true}, nil
}

func (signedZone) LookupCNAME(context.Context, string) (dns.Origin, error) {
	return dns.Origin{}, dns.ErrNoData
}

func (signedZone) LookupTLSA(context.Context, string, uint16) ([]dns.TLSA, dns.Origin, error) {
	return []dns.TLSA{{Usage: 3, Selector: 1, Matching: 1, Data: make([]byte, 32)}}, dns.Origin{Secure: true}, nil
}

func TestRerouteHonorsThePublishedTLSPolicy(t *testing.T) {
	routers := table(t, Router{Name: "mx", MX: true, TLSRequirements: tlspolicy.Requirements{DANE: tlspolicy.DANEOn}})
	for request, want := range map[string]TLSMode{
		"a@bare.example 192.0.2.9":         TLSVerify,
		"a@bare.example 192.0.2.9/tls=try": TLSTry,
		"a@two.example 192.0.2.9":          TLSTry, // its MX records are not signed
	} {
		words := strings.Fields(request)
		target := routers.Route(t.Context(), Request{Input: facts(words[0]), OverrideHosts: words[1:]}).Target
		target.LookupTLSPolicy(t.Context(), &tlspolicy.Checker{Resolver: signedZone{}}, &mail.Envelope{})
		if TLSMode(target.Policy.Mode) != want || !strings.HasSuffix(target.Key, string(want)) {
			t.Errorf("%s: the mode is %s and the key %q, want %s in both", request, target.Policy.Mode, target.Key, want)
		}
	}
}
