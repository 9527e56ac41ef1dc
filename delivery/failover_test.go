package delivery

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/dns"
	"quorumta/queue"
)

// brokenHandshake is a reply to STARTTLS after which the handshake fails.
const brokenHandshake = "220 go\r\njunk"

// withBrokenTLS makes r offer STARTTLS and answer it with reply. It returns the number of those commands.
func withBrokenTLS(r *remote, reply string) *atomic.Int32 {
	var n atomic.Int32
	r.ehlo = []string{"STARTTLS"}
	r.reply = func(line string) string {
		if line != "STARTTLS" {
			return ""
		}
		n.Add(1)
		return reply
	}
	return &n
}

func TestEveryMessageTriesTLSAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		r := h.remote("there.example")
		offers := withBrokenTLS(r, "454 4.7.0 TLS not available")
		synctest.Wait()
		for i := range 3 {
			h.submit(nil, fmt.Sprint(i, "@there.example"))
			time.Sleep(100 * time.Millisecond) // the connection would still be open
		}
		if len(r.got()) != 3 || offers.Load() != 3 {
			t.Errorf("%d messages arrived after %d STARTTLS commands, want 3 of each", len(r.got()), offers.Load())
		}
	})
}

func TestPlaintextWaitsForHandshakesToRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		r := h.remote("there.example")
		offers := withBrokenTLS(r, brokenHandshake)
		expect := func(after time.Duration, want int) {
			t.Helper()
			if time.Sleep(after); len(r.got()) != want {
				t.Fatalf("%d messages have arrived in plaintext, want %d", len(r.got()), want)
			}
		}
		h.submit(nil, "1@there.example")
		expect(299*time.Second, 0)
		expect(335*time.Second, 1) // an attempt just before the deadline is followed by the longest backoff

		before := offers.Load()
		h.submit(nil, "2@there.example")
		expect(time.Second, 2) // TLS is known to be broken
		if offers.Load() == before {
			t.Error("the second message did not try TLS")
		}

		time.Sleep(11 * time.Minute)
		id := h.submit(nil, "3@there.example")
		expect(time.Minute, 2)
		if err := h.ApplyAction(t.Context(), queue.ActionRetry, id, "ann", ""); err != nil {
			t.Fatal(err)
		}
		expect(5*time.Second, 3)
	})
}

func TestSteadyMailReachesHostWithBrokenTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		r := h.remote("there.example")
		withBrokenTLS(r, brokenHandshake)
		for i := range 90 {
			h.submit(nil, fmt.Sprint(i, "@there.example"))
			time.Sleep(10 * time.Second)
		}
		eachOnce(t, 90, r)
	})
}

func TestRejectionAfterDowngradeIsTemporary(t *testing.T) {
	for _, reply := range []string{"454 4.7.0 TLS not available", brokenHandshake, "421 4.3.0 closing"} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, nil)
			r := h.remote("there.example")
			withBrokenTLS(r, reply)
			r.toMail = func(string) string { return "550 no" }
			id := h.submit(nil, "1@there.example")
			time.Sleep(20 * time.Minute)
			story := h.history(id)
			if strings.Contains(story, "failed") || strings.Contains(story, "550") == strings.HasPrefix(reply, "421") {
				t.Errorf("after %q, history = %q; want only deferrals, and no plaintext after a 421", reply, story)
			}
		})
	}
}

// dualStack is a testNet in which every host is "six" over IPv6 and "four" over IPv4.
type dualStack struct{ *testNet }

// LookupHost implements route.Resolver.
func (dualStack) LookupHost(_ context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	return []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}, dns.Origin{Name: name}, nil
}

// openDualStack starts a testNode in a dualStack network.
func openDualStack(t *testing.T) (h *testNode, four, six *remote) {
	w := &testNet{remotes: map[string]*remote{}}
	four, six = w.remote("four"), w.remote("six")
	router, err := route.New(route.Options{Hostname: "us.example", Resolver: dualStack{w}, Routers: []route.Router{{Name: "internet", MX: true}}})
	if err != nil {
		t.Fatal(err)
	}
	return open(t, func(o *Options) {
		o.Rules.Router = router
		o.Sites.Dial = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
			if to.Addr().Is6() {
				to = netip.MustParseAddrPort("192.0.2.2:25")
			}
			return w.dial(ctx, to)
		}
	}), four, six
}

func TestMailDeferredOverIPv6IsSentOverIPv4(t *testing.T) {
	for _, verb := range []string{"", "MAIL", "DATA"} {
		for _, reply := range []string{"450 4.7.25 no reverse DNS", "421 4.7.23 no PTR record", "451 4.7.1 try later", gmailRate, "close"} {
			synctest.Test(t, func(t *testing.T) {
				h, four, six := openDualStack(t)
				six.reply = func(line string) string {
					if first, _, _ := strings.Cut(line, " "); first == verb {
						return reply
					}
					return ""
				}
				h.submitTo(3, gmail)
				if time.Sleep(3 * time.Second); len(four.got()) != 3 {
					t.Errorf("after %q to %q, %d messages arrived over IPv4, want 3", reply, verb, len(four.got()))
				}
			})
		}
	}
}

func TestAddressThatDropsTheFinalDotDoesNotGetEveryAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, four, six := openDualStack(t)
		six.reply = always(".", "close")
		h.submitTo(1, "there.example")
		if time.Sleep(time.Hour); len(four.got()) != 1 || len(six.got()) > 2 {
			t.Errorf("%d copies were sent over IPv6 and %d over IPv4, want at most 2 and 1", len(six.got()), len(four.got()))
		}
	})
}

func TestMailboxThatClosesTheSessionDelaysOnlyItself(t *testing.T) {
	for _, reply := range []string{"421 Mailbox is busy, slow down", "421 4.2.0 Mailbox is being moved"} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, nil)
			r := h.remote("there.example")
			r.ehlo, r.reply = []string{"8BITMIME"}, always("RCPT TO:<busy", reply)
			id := h.submit(nil, "0@there.example", "busy@there.example", "1@there.example")
			time.Sleep(time.Second)
			h.submit(nil, "2@there.example")
			time.Sleep(time.Second)
			eachOnce(t, 3, r)
			if story := h.history(id); strings.Count(story, "deferred") != 1 || !strings.Contains(story, "deferred[1] 421") {
				t.Errorf("after %q, history = %q, want one deferral, of recipient 1", reply, story)
			}
		})
	}
}
