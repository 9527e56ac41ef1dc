package delivery

import (
	"context"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/dns"
)

// trap is a transport that panics a given number of times, before or after the fencing check. Its results omit
// the recipients, which also causes a panic.
type trap struct {
	transport.Conn
	times   atomic.Int32
	checked bool
}

func (p *trap) Open(context.Context) (transport.Conn, error) { return p, nil }
func (p *trap) Peer() transport.Peer                         { return transport.Peer{Host: "trap"} }
func (p *trap) Closed() bool                                 { return false }
func (p *trap) Close(context.Context)                        {}

func (p *trap) Send(_ context.Context, m *transport.Message) (transport.Result, error) {
	if p.checked {
		if err := m.CheckFence(); err != nil {
			return transport.Result{}, err
		}
	}
	if p.times.Add(-1) >= 0 {
		panic("a trap")
	}
	_, err := io.Copy(io.Discard, m.Content)
	return transport.Result{}, err
}

// A panic while delivering one message does not stop the others.
func TestPanicInDeliveryAffectsOneMessage(t *testing.T) {
	for name, c := range map[string]struct {
		checked bool
		times   int32
	}{"before the last look": {false, 1}, "after it": {true, 1}, "on the answer": {true, 0}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &trap{checked: c.checked}
				p.times.Store(c.times)
				h := open(t, nil)
				h.rules(func(r *Rules) {
					r.Transports = map[string]site.Transport{"trap": {Local: p}}
					r.Router = table(t, h.testNet,
						route.Router{Name: "trap", If: condition(t, `rcpt.domain == "trap.example"`), Accept: "trap"},
						route.Router{Name: "internet", MX: true})
				})
				other := h.remote("a.example")
				id := h.submit(nil, "1@trap.example")
				h.submit(nil, "2@a.example")
				h.waitFor("the other message", func() bool { return len(other.got()) == 1 })
				want := "accepted claimed[0] returned[0]"
				if c.checked {
					want = "accepted claimed[0] indoubt[0]"
				}
				h.waitFor("the outcome", func() bool { return strings.HasPrefix(h.history(id), want) })
			})
		})
	}
}

// trapped is a resolver that panics once.
type trapped struct {
	*testNet
	once sync.Once
}

func (p *trapped) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	p.once.Do(func() { panic("a trap") })
	return p.testNet.LookupMX(ctx, domain)
}

// After a panic in routing, the recipient is deferred as after a failed attempt.
func TestPanicInRoutingDefersRecipient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			var err error
			r.Router, err = route.New(route.Options{
				Hostname: "us.example", Resolver: &trapped{testNet: h.testNet}, Routers: []route.Router{{Name: "internet", MX: true}},
			})
			if err != nil {
				t.Fatal(err)
			}
		})
		a := h.remote("a.example")
		id := h.submit(nil, "1@a.example")
		h.waitFor("the outcome", func() bool { return strings.HasPrefix(h.history(id), "accepted deferred[0]") })
		h.waitEmpty()
		if len(a.got()) != 1 {
			t.Errorf("want one delivery after the retry; history: %s", h.history(id))
		}
	})
}

// If recording the outcome panics, the message is marked in doubt and held, because it may have been
// delivered.
func TestPanicInRecordingHoldsMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) { r.DSN = nil }) // building a DSN will panic
		a := h.remote("a.example")
		a.reply = once("RCPT", "550 5.1.1 who?")
		id := h.submit(nil, "1@a.example")
		h.waitFor("the hold", func() bool {
			m, _, err := h.Queue.Show(context.Background(), id)
			return err == nil && m != nil && m.Held
		})
		if story := h.history(id); !strings.HasSuffix(story, " indoubt[0] held") {
			t.Errorf("history = %q, want it to end with indoubt[0] held", story)
		}
	})
}
