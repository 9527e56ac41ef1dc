package e2e

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// addressResult is the part of the output of "test address --json" that a delivery can confirm.
type addressResult struct {
	Address, Rewritten, Result, TLS string
	Rewrites                        []struct{ Rule string }
	Hosts                           []struct{ Port int }
	Into                            []addressResult
	Out                             struct {
		ReturnPath string `json:"return_path"`
		Recipient  string
	}
}

// routingGenerator makes random routing settings over a few addresses.
type routingGenerator struct {
	*rand.Rand
	// hops holds the addresses of the next hops. Only the first offers TLS.
	hops []string
}

func (g routingGenerator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }
func (g routingGenerator) local() string                 { return g.pick("ann", "bob", "team") }
func (g routingGenerator) domain() string                { return g.pick("a.example", "b.example", "c.example") }
func (g routingGenerator) address() string               { return g.local() + "@" + g.domain() }

// condition returns a test of one of the named addresses.
func (g routingGenerator) condition(variables ...string) string {
	test := g.pick(`.local == "`+g.local(), `.domain == "`+g.domain(), `.domain != "`+g.domain())
	return g.pick(variables...) + test + `"`
}

// settings returns rewrite rules and routers.
func (g routingGenerator) settings() string {
	var b strings.Builder
	b.WriteString("transports: [{name: other, smtp: {}}]\nrewrites:\n")
	for i := range 2 + g.IntN(3) {
		to := g.pick(`"@`+g.domain()+`"`, `"`+g.address()+`"`, `"`+g.local()+`@" + address.domain`)
		in := g.pick("[envelope_from]", "[envelope_to]", "[envelope]", "[smtp]", "[from]", "[envelope_from, envelope_to], transports: [other]")
		fmt.Fprintf(&b, "  - {name: w%d, if: '%s', to: '%s', in: %s, stop: %v}\n", i, g.condition("address", "address", "sender"), to, in, g.IntN(4) == 0)
	}
	b.WriteString("routers:\n")
	fmt.Fprintf(&b, "  - {name: aliases, if: 'rcpt.address == \"team@%s\"', redirect: {data: '\"ann@%s, bob@%s\"'}}\n", g.domain(), g.domain(), g.domain())
	for i := range 4 {
		condition := g.condition("rcpt", "sender")
		if i == 3 {
			condition = "true"
		}
		fmt.Fprintf(&b, "  - {name: r%d, if: '%s', hosts: [%q], tls: %s, transport: %s}\n",
			i, condition, g.pick(g.hops...), g.pick("off", "try", "require"), g.pick("smtp", "other"))
	}
	return b.String()
}

// describeDelivery returns what the test compares about one recipient.
func describeDelivery(from, to, hop string, encrypted bool) string {
	return fmt.Sprintf("from %s to %s at %s, encrypted: %v", from, to, hop, encrypted)
}

// predict returns the deliveries in a. It omits those that require TLS from a next hop without it.
func (a *addressResult) predict(hopWithTLS string) (deliveries []string) {
	for i := range a.Into {
		deliveries = append(deliveries, a.Into[i].predict(hopWithTLS)...)
	}
	if a.Result != "deliver" {
		return deliveries
	}
	hop := fmt.Sprint("127.0.0.1:", a.Hosts[0].Port)
	if a.TLS == "require" && hop != hopWithTLS {
		return nil
	}
	to := cmp.Or(a.Out.Recipient, a.Rewritten, a.Address)
	return []string{describeDelivery(a.Out.ReturnPath, to, hop, a.TLS != "off" && hop == hopWithTLS)}
}

// awaitAttempts waits until only recipients that lack TLS remain in the queue. It removes their messages, and reports
// whether there were any.
func awaitAttempts(t *testing.T, n *harness.Node) (withheld bool) {
	t.Helper()
	var ids []string
	waitFor(t, "all recipients to be attempted", func(ctx context.Context) bool {
		var queue struct {
			Messages []struct {
				ID         string
				Recipients []struct{ State, Error string }
			}
		}
		settled := n.Query(ctx, &queue, "queue", "list") == nil
		ids = nil
		for _, m := range queue.Messages {
			ids = append(ids, m.ID)
			for _, r := range m.Recipients {
				settled = settled && (r.State != "pending" || r.Error == "tls_required")
			}
			settled = settled && slices.ContainsFunc(m.Recipients, func(r struct{ State, Error string }) bool { return r.Error == "tls_required" })
		}
		return settled
	})
	for _, id := range ids {
		must(t, "queue", "remove", id, "--config", n.Config)
	}
	return len(ids) > 0
}

// In random configurations, "test address" names the recipients, sender, host and TLS level that a node uses.
func TestAddressCommandAgreesWithNode(t *testing.T) {
	t.Parallel()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: new(smtptest.NextHop).Start(t)}).Nodes[0]
	original, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	base := topLevelRouting.ReplaceAllString(string(original), "")
	withTLS := testenv.SelfSignedCert(t, "hop.example").Config()
	var rewritten, expanded, withheld int
	for seed := range uint64(20) {
		servers := []*smtptest.NextHop{{TLS: withTLS}, {}} // new ones, so that the node remembers no failure
		hops := []string{servers[0].Start(t), servers[1].Start(t)}
		g := routingGenerator{rand.New(rand.NewPCG(seed, 0)), hops}
		settings := g.settings()
		writeSecret(t, n.Config, base+settings)
		must(t, "reload", "--force", "--config", n.Config) // a random router may hide another
		for range 4 {
			from, to := g.address(), g.address()
			var a addressResult
			decode(t, must(t, "test", "address", to, "--sender", from, "--json", "--config", n.Config), &a)
			if err := testSubmit(n.SMTP, from, to, "Subject: x\r\n\r\nx\r\n"); err != nil {
				t.Fatal(err)
			}
			lacksTLS := awaitAttempts(t, n)
			var got []string
			for i, server := range servers {
				for _, m := range server.TakeMessages() {
					for _, to := range m.To {
						got = append(got, describeDelivery(m.From, to, hops[i], m.TLS))
					}
				}
			}
			want := a.predict(hops[0])
			slices.Sort(got)
			slices.Sort(want)
			if a.Address != to || !slices.Equal(got, want) {
				t.Errorf("seed %d, from %s to %s: the node delivered %q, but the command shows %q for %s\n%s", seed, from, to, got, want, a.Address, settings)
			}
			rewritten += min(len(a.Rewrites), 1)
			expanded += min(len(a.Into), 1)
			if lacksTLS {
				withheld++
				break // the destination now backs off
			}
		}
	}
	if rewritten < 10 || expanded < 3 || withheld < 3 {
		t.Errorf("too few cases: %d rewritten, %d expanded, %d withheld for lack of TLS", rewritten, expanded, withheld)
	}
}

// topLevelRouting matches the sections of a configuration file that the test replaces.
var topLevelRouting = regexp.MustCompile(`(?m)^(routers|transports):.*\n( .*\n)*`)
