package counters

import (
	"net/netip"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/toolchain/simulation"
)

// exchange is a session of one client. want lists what its transcript must contain, or must lack after a "!".
type exchange struct {
	client, login string
	lines         []string
	want          []string
}

// check runs the exchanges in order.
func (r testServer) check(exchanges ...exchange) {
	r.t.Helper()
	for i, x := range exchanges {
		c := simulation.Client{Addr: netip.MustParseAddr(x.client), Login: x.login, TLS: x.login != ""}
		out := r.runSession(c, append([]string{"EHLO x"}, x.lines...)...)
		for _, want := range x.want {
			if text, absent := strings.CutPrefix(want, "!"); strings.Contains(out, text) == absent {
				r.t.Errorf("exchange %d: want %q in\n%s", i, want, out)
			}
		}
	}
}

// withHeader returns the lines of a message to one customer with the given header lines.
func withHeader(from string, header ...string) []string {
	lines := []string{"MAIL FROM:<" + from + ">", "RCPT TO:<c@customer.example>", "DATA"}
	return append(append(lines, header...), "", "x", ".")
}

func TestEntryAcceptsWhatNoRuleDecides(t *testing.T) {
	r := newTestServer(t, load(t, t.TempDir(), `
applications:
  - {name: billing, clients: [10.20.4.0/24], users: [erp]}
  - {name: office, clients: [10.20.0.0/16]}
policy:
  rcpt:
    - {name: rename, if: sender.local == "shop", application: shop}
    - {name: forged, if: sender.local == "billing", application: billing}
    - {name: rival, if: 'message.application in applications && rcpt.domain == "rival.example"', do: reject}
    - {name: review, if: sender.local == "held", do: hold}
`))
	plain := message("a@corp.example", "c@customer.example")
	r.check(
		exchange{"10.20.4.1", "", plain, []string{"by application:billing", "application billing"}},
		exchange{"10.20.5.1", "", plain, []string{"application office"}},
		exchange{"10.20.5.1", "ERP", plain, []string{"application billing"}},
		exchange{"10.20.5.1", "billing", plain, []string{"application office"}},
		exchange{"192.0.2.1", "", plain, []string{"< 550 5.7.1", "!accepted:"}},
		exchange{"10.20.4.1", "", message("shop@corp.example", "c@customer.example"), []string{"application billing"}},
		exchange{"192.0.2.1", "", message("billing@corp.example", "c@customer.example"), []string{"< 550 5.7.1", "!accepted:"}},
		exchange{"10.20.4.1", "", message("a@corp.example", "c@rival.example"), []string{"< 550", "!accepted:"}},
		exchange{"10.20.4.1", "", message("held@corp.example", "c@customer.example"), []string{"review puts it on hold"}},
		exchange{"192.0.2.1", "", message("held@corp.example", "c@customer.example"), []string{"!accepted:"}},
		exchange{"10.20.4.1", "", message("a@corp.example", "c%else.example@customer.example"), []string{"accepted:"}},
	)
}

func TestSendersOfAnEntry(t *testing.T) {
	r := newTestServer(t, load(t, t.TempDir(), `
applications: [{name: billing, clients: [10.0.0.1], senders: [invoices@corp.example, bücher.example, scanner]}]
policy:
  rcpt: [{name: named, if: client.helo == "x" && sender.local == "early", application: billing}, {name: all, do: accept}]
  content: [{name: late, if: '"X-Billing" in header', application: billing}]
`))
	accepted := []string{"accepted:"}
	badAuthor := []string{"< 550 5.7.1 Application billing", "!accepted:"}
	badSender := []string{"< 553 5.7.1 Application billing", "!accepted:"}
	const invoices = "invoices@corp.example"
	r.check(
		exchange{"10.0.0.1", "", withHeader("Invoices@CORP.example", "From: Billing <INVOICES@corp.example>"), accepted},
		exchange{"10.0.0.1", "", withHeader("a@xn--bcher-kva.example", "From: b@BÜCHER.example"), accepted},
		exchange{"10.0.0.1", "", withHeader("", "Subject: no author"), accepted},
		exchange{"10.0.0.1", "", withHeader("scanner", "From: scanner"), []string{"accepted: from <scanner@relay1.example.com>"}},
		exchange{"10.0.0.1", "", withHeader("scanner@else.example", "Subject: x"), badSender},
		exchange{"10.0.0.1", "", withHeader("ceo@corp.example", "From: "+invoices), badSender},
		exchange{"10.0.0.1", "", withHeader("", "From: ceo@corp.example"), badAuthor},
		exchange{"10.0.0.1", "", withHeader(invoices, "From: "+invoices+", ceo@corp.example"), badAuthor},
		exchange{"10.0.0.1", "", withHeader(invoices, "From: "+invoices, "from: ceo@corp.example"), badAuthor},
		exchange{"10.0.0.1", "", withHeader(invoices, `From: "`+invoices+`" <ceo@corp.example>`), badAuthor},
		exchange{"10.0.0.2", "", withHeader("ceo@corp.example", "From: ceo@corp.example"), accepted},
		exchange{"10.0.0.2", "", withHeader("early@corp.example", "From: "+invoices), badSender},
		exchange{"10.0.0.2", "", withHeader(invoices, "From: ceo@corp.example", "X-Billing: 1"), badAuthor},
		exchange{"10.0.0.2", "", withHeader("ceo@corp.example", "X-Billing: 1"), badSender},
	)
}

func TestLimitsOfAnEntry(t *testing.T) {
	r := newTestServer(t, load(t, t.TempDir(), toAll+`
applications:
  - {name: billing, clients: [10.0.0.1], users: [erp], messages: 2/1h, max_size: 200}
  - {name: shop, clients: [10.0.0.2], recipients: 3/1d}
rates: [{name: shared, messages: 7/1h}]
`))
	one := message("a@corp.example", "c@customer.example")
	two := message("a@corp.example", "c@customer.example", "d@customer.example")
	r.check(
		exchange{"10.0.0.1", "", []string{"MAIL FROM:<a@corp.example> SIZE=201"}, []string{"< 552 5.3.4"}},
		exchange{"10.0.0.1", "", withHeader("a@corp.example", "Subject: "+strings.Repeat("x", 200)), []string{"< 552 5.3.4"}},
		exchange{"10.0.0.1", "", two, []string{"accepted:"}},
		exchange{"192.0.2.1", "erp", one, []string{"accepted:"}},
		exchange{"10.0.0.1", "", one, []string{"< 450 4.7.1 Message rate", "!accepted:"}},
		exchange{"10.0.0.1", "", one, []string{"!accepted:"}},
		exchange{"10.0.0.2", "", two, []string{"accepted:", "!< 450"}},
		exchange{"10.0.0.2", "", two, []string{"< 450 4.7.1 Recipient rate limit exceeded (3 recipients per 1d for shop)", "!accepted:"}},
		exchange{"10.0.0.3", "", one, []string{"accepted:"}},
	)
	list, err := r.by.listCounts(t.Context(), api.RatesRequest{Key: "billing", Limit: 10})
	if err != nil || len(list.Counts) != 1 {
		t.Fatalf("listCounts() = %+v, %v; want one counter", list, err)
	}
	if x := list.Counts[0]; x.Rate != "application:billing" || x.Unit != "messages" || x.Used != 2 || *x.Limit != 2 {
		t.Errorf("the counter is %+v", x)
	}
	if _, err := r.by.resetCounts(t.Context(), "", "billing"); err != nil {
		t.Fatal(err)
	}
	r.check(exchange{"10.0.0.1", "", one, []string{"accepted:"}})
}

// namingRules name the application of 10.0.0.1 at each point where rules can.
var namingRules = map[string]string{
	"first recipient": `policy: {rcpt: [{name: n, if: string(client.ip) == "10.0.0.1", application: billing}, {name: all, do: accept}]}`,
	"second recipient": `policy: {rcpt: [{name: n, if: string(client.ip) == "10.0.0.1" && rcpt.local == "d", application: billing},
  {name: all, do: accept}]}`,
	"content": `policy: {rcpt: [{name: all, do: accept}], content: [{name: n, if: string(client.ip) == "10.0.0.1", application: billing}]}`,
}

func TestQuotasFollowTheNameFromARule(t *testing.T) {
	quotas := []string{
		`rates: [{name: r, if: 'message.application == "billing"', messages: 2/1h}]`,
		`rates: [{name: r, per: message.application, messages: 2/1h}]`,
		`rates: [{name: r, if: 'message.application == "billing"', recipients: 4/1h}]`,
		`rates: [{name: r, if: 'message.application == "billing"', bytes: 40/1h}]`,
		`applications: [{name: billing, messages: 2/1h}]`,
		`applications: [{name: billing, recipients: 4/1h}]`,
	}
	two := message("a@corp.example", "c@customer.example", "d@customer.example")
	for name, rules := range namingRules {
		for _, quota := range quotas {
			t.Run(name+"/"+quota, func(t *testing.T) {
				newTestServer(t, load(t, t.TempDir(), rules+"\n"+quota+"\n")).check(
					exchange{"10.0.0.1", "", two, []string{"application billing", "!< 450"}},
					exchange{"10.0.0.1", "", two, []string{"application billing", "!< 450"}},
					exchange{"10.0.0.1", "", two, []string{"< 450 4.7.1", "!application billing"}},
					exchange{"10.0.0.2", "", two, []string{"accepted:", "!< 450"}},
				)
			})
		}
	}
}

func TestRewritesFollowTheNameFromARule(t *testing.T) {
	const rewrites = `
rewrites:
  - {name: to, if: 'message.application == "billing" && address.domain != "corp.example"', to: '"qa@corp.example"', in: [envelope_to]}
  - {name: from, if: 'message.application == "billing"', to: '"x" + address', in: [envelope_from]}
`
	lines := message("a@corp.example", "c@customer.example", "d@customer.example", "ann@corp.example")
	for name, rules := range namingRules {
		t.Run(name, func(t *testing.T) {
			newTestServer(t, load(t, t.TempDir(), rules+rewrites)).check(
				exchange{
					"10.0.0.1", "", lines, []string{
						"from <xa@corp.example>", "billing\n  to <qa@corp.example>\n  to <ann@corp.example>\n", "!to <c@", "!to <d@",
					},
				},
				exchange{"10.0.0.2", "", lines, []string{"from <a@corp.example>", "to <c@", "to <d@", "!to <qa@"}},
			)
		})
	}
}

func TestOnlyRatesCountAMessageThatIsRejectedLater(t *testing.T) {
	r := newTestServer(t, load(t, t.TempDir(), `
applications: [{name: billing, clients: [10.0.0.1], messages: 1/1h}, {name: shop, clients: [10.0.0.2]}]
rates: [{name: r, if: 'message.application == "shop"', messages: 1/1h}]
`))
	aborted := []string{"MAIL FROM:<a@corp.example>", "RSET"}
	one := message("a@corp.example", "c@customer.example")
	r.check(
		exchange{"10.0.0.1", "", aborted, []string{"!< 450"}},
		exchange{"10.0.0.1", "", one, []string{"accepted:"}},
		exchange{"10.0.0.2", "", aborted, []string{"!< 450"}},
		exchange{"10.0.0.2", "", one, []string{"< 450 4.7.1"}},
	)
}

func TestQuotaTakesAMessageWhole(t *testing.T) {
	r := newTestServer(t, load(t, t.TempDir(), `
applications: [{name: shop, clients: [10.0.0.1], recipients: 3/1d}, {name: news, clients: [10.0.0.2], recipients: 2/1d}]
policy: {content: [{name: drop, if: sender.local == "test", do: discard}]}
`))
	three := message("a@corp.example", "c@x.example", "d@x.example", "e@x.example")
	r.check(
		exchange{"10.0.0.1", "", message("test@corp.example", "c@x.example"), []string{"!< 450"}},
		exchange{"10.0.0.1", "", message("a@corp.example", "c@x.example", "c@x.example"), []string{"accepted:"}},
		exchange{"10.0.0.1", "", three, []string{"< 354", "< 450 4.7.1", "!accepted:"}},
		exchange{"10.0.0.1", "", message("a@corp.example", "c@x.example", "d@x.example"), []string{"to <c@", "to <d@", "!< 450"}},
		exchange{"10.0.0.1", "", three, []string{"!< 354", "< 450 4.7.1"}},
		exchange{"10.0.0.2", "", three, []string{"to <c@", "to <d@", "< 450 4.7.1", "!to <e@"}},
	)
}

func TestRecipientDomainsOfAnEntry(t *testing.T) {
	r := newTestServer(t, load(t, t.TempDir(), `
applications: [{name: printers, clients: [10.0.0.1], recipient_domains: [corp.example]}]
policy:
  rcpt: [{name: named, if: sender.local == "early", application: printers}, {name: all, do: accept}]
  content: [{name: late, if: sender.local == "late", application: printers}]
rewrites:
  - {name: in, if: address.domain == "old.example", to: 'address.local + "@corp.example"', in: [envelope_to]}
  - {name: out, if: address.local == "away", to: '"away@else.example"', in: [envelope_to]}
`))
	refused := []string{"< 550 5.7.1 Application printers is not authorized to send to", "!accepted:"}
	for _, to := range []string{"b@else.example", "b%else.example@corp.example", "else.example!b@corp.example", "away@corp.example"} {
		r.check(
			exchange{"10.0.0.1", "", message("a@corp.example", to), refused},
			exchange{"10.0.0.2", "", message("early@corp.example", to), refused},
			exchange{"10.0.0.2", "", message("late@corp.example", "b@corp.example", to), refused},
			exchange{"10.0.0.2", "", message("a@corp.example", to), []string{"accepted:"}},
		)
	}
	inside := []string{"to <B@", "to <c@corp.example>", "!< 550"}
	r.check(
		exchange{"10.0.0.1", "", message("a@corp.example", "B@CORP.example", "c@old.example"), inside},
		exchange{"10.0.0.2", "", message("late@corp.example", "B@CORP.example", "c@old.example"), inside},
		exchange{"10.0.0.1", "", message("a@corp.example", "@corp.example:b@else.example"), []string{"!accepted:"}},
	)
}

func TestAuthorWithoutADomainGetsThatOfItsHost(t *testing.T) {
	r := newTestServer(t, load(t, t.TempDir(), "applications: [{name: cron, clients: [10.0.0.1], senders: [root@web1.corp.example]}]\n"))
	r.check(
		exchange{"10.0.0.1", "", withHeader("root@web1.corp.example", "From: root (Cron Daemon)"), []string{"accepted:"}},
		exchange{"10.0.0.1", "", withHeader("root@web1.corp.example", "From: ceo"), []string{"From header: ceo@relay1.example.com", "!accepted:"}},
	)
}
