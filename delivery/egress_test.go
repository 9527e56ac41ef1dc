package delivery

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"quorumta/delivery/egress"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/policy"
)

// openWithEgress starts a test node with the given egress settings and outgoing rules.
func openWithEgress(t *testing.T, s *egress.Settings, rules *outgoing.Rules) *testNode {
	return open(t, func(o *Options) {
		o.Outgoing = rules
		o.Transports = map[string]site.Transport{"smtp": {SMTP: smtpclient.Options{Hostname: "us.example"}, Egress: s}}
	})
}

const (
	mimeTop = "From: me@sender.example\r\nMIME-Version: 1.0\r\n"
	umlaut  = mimeTop + "Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\nü\r\n"
	sealed  = mimeTop + "Content-Type: multipart/signed; boundary=b\r\n\r\n--b\r\n\r\nü\r\n--b--\r\n"
)

// Content is converted for servers without 8BITMIME, and overlong lines are handled as configured.
func TestContentIsConvertedForServer(t *testing.T) {
	long := mimeTop + "\r\n" + strings.Repeat("x", 1500) + "\r\n"
	for name, c := range map[string]struct {
		convert egress.Conversion
		accepts bool
		content string
		want    string // substring of the delivered content
		story   string // suffix of the history if delivery fails
	}{
		"text":           {content: umlaut, want: "quoted-printable\r\n\r\n=C3=BC\r\n"},
		"taken":          {content: umlaut, accepts: true, want: "8bit\r\n\r\nü\r\n"},
		"left":           {egress.Conversion{EightBit: egress.EightBitLeave}, false, umlaut, "8bit\r\n\r\nü\r\n", ""},
		"refused":        {egress.Conversion{EightBit: egress.EightBitRefuse}, false, umlaut, "", "failed[0] 554"},
		"signed":         {content: sealed, story: "failed[0] 554"},
		"signed, tried":  {egress.Conversion{EightBit: egress.EightBitTry}, false, sealed, "\r\nü\r\n--b", ""},
		"long":           {content: long, want: strings.Repeat("x", 1500)},
		"long, repaired": {egress.Conversion{LongLines: egress.LinesRepair}, true, long, "quoted-printable\r\n\r\nxxx", ""},
		"long, refused":  {egress.Conversion{LongLines: egress.LinesRefuse}, true, long, "", "failed[0] 554"},
		"not long":       {egress.Conversion{LongLines: egress.LinesRefuse}, true, umlaut, "ü", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := openWithEgress(t, &egress.Settings{Convert: c.convert}, nil)
				a := h.remote("a.example")
				if a.ehlo = []string{"PIPELINING"}; c.accepts {
					a.ehlo = nil
				}
				h.remote("sender.example")
				id := h.submitContent(c.content, nil, "1@a.example")
				h.waitEmpty()
				story := h.history(id)
				if c.story != "" {
					if !strings.HasSuffix(story, c.story) || len(a.got()) > 0 {
						t.Errorf("history = %q with %d delivered, want suffix %q and none", story, len(a.got()), c.story)
					}
					return
				}
				if got := a.got(); len(got) != 1 || !strings.Contains(got[0].content, c.want) {
					t.Errorf("delivered %+v, want one message containing %q; history: %s", got, c.want, story)
				}
			})
		})
	}
}

// The DKIM signature covers the converted content.
func TestSignsWhatWasConverted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules, verify := signing(t, `true`)
		h := openWithEgress(t, nil, rules)
		a := h.remote("a.example")
		a.ehlo = []string{"PIPELINING"}
		h.submitContent(umlaut+strings.Repeat("long enough to be kept nowhere\r\n", 20_000), nil, "1@a.example")
		h.waitEmpty()
		got := a.got()
		if len(got) != 1 || !strings.Contains(got[0].content, "\r\n=C3=BC\r\n") {
			t.Fatalf("%d messages arrived, want one in quoted-printable", len(got))
		}
		if domain, err := verify(got[0].content); domain != "sender.example" || err != nil {
			t.Errorf("signature verification = %s, %v; want sender.example, nil", domain, err)
		}
	})
}

// With OneDomain, each transaction has the recipients of one domain. A recipient whose pool does not exist is
// deferred.
func TestEgressSettingsSplitTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		pool, err := env.Text(`rcpt.local == "lost" ? "gone" : ""`)
		if err != nil {
			t.Fatal(err)
		}
		h := openWithEgress(t, &egress.Settings{Pool: pool, Limits: egress.Limits{OneDomain: true}}, nil)
		a := h.remote("a.example")
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "all", Hosts: [][]string{{"a.example"}}})
		})
		id := h.submit(nil, "1@b.example", "2@c.example", "3@b.example", "lost@c.example")
		h.waitFor("three recipients to have their mail", func() bool { return strings.Count(h.history(id), " delivered") == 2 })
		var to []string
		for _, l := range a.got() {
			to = append(to, strings.Join(l.to, " "))
		}
		slices.Sort(to)
		if strings.Join(to, ", ") != "1@b.example 3@b.example, 2@c.example" {
			t.Errorf("transactions = %q, want one per domain", to)
		}
		if story := h.history(id); !strings.Contains(story, "deferred[3] 451") {
			t.Errorf("history = %q, want deferred[3] 451", story)
		}
	})
}

// A session respects the server's limits on messages and recipient domains (RFC 9422).
func TestSessionLimits(t *testing.T) {
	for limits, connections := range map[string]int{"MAILMAX=2": 3, "RCPTDOMAINMAX=1": 2} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, nil)
			a := h.remote("a.example")
			a.ehlo = []string{"PIPELINING", "8BITMIME", "LIMITS " + limits}
			h.rules(func(r *Rules) {
				r.Router = table(t, h.testNet, route.Router{Name: "all", Hosts: [][]string{{"a.example"}}})
			})
			if limits == "MAILMAX=2" {
				for range 5 {
					h.submit(nil, "1@b.example")
				}
			} else {
				h.submit(nil, "1@b.example", "2@c.example", "3@b.example")
			}
			h.waitEmpty()
			domains, recipients := map[string]bool{}, 0
			for _, l := range a.got() {
				clear(domains)
				for _, to := range l.to {
					_, domain, _ := strings.Cut(to, "@")
					domains[domain] = true
					recipients++
				}
				if len(domains) > 1 && limits != "MAILMAX=2" {
					t.Errorf("%s: one transaction has recipients in several domains: %v", limits, l.to)
				}
			}
			if a.connections < connections || recipients != map[string]int{"MAILMAX=2": 5, "RCPTDOMAINMAX=1": 3}[limits] {
				t.Errorf("%s: %d connections and %d recipients, want at least %d connections and every recipient", limits, a.connections, recipients, connections)
			}
		})
	}
}
