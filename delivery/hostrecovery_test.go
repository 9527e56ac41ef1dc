package delivery

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/suspension"
	"quorumta/dns"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/query"
)

// renamed is a testNet in which host names can be redirected. A target of "" simulates a DNS timeout.
type renamed struct {
	*testNet
	mu    sync.Mutex
	names map[string]string
}

func (r *renamed) set(name, to string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names[name] = to
}

func (r *renamed) LookupHost(ctx context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	r.mu.Lock()
	to, known := r.names[name]
	r.mu.Unlock()
	switch {
	case !known:
		return r.testNet.LookupHost(ctx, name)
	case to == "":
		return nil, dns.Origin{}, dns.ErrTemporary
	}
	return r.testNet.LookupHost(ctx, to)
}

// LookupConfigured implements route.Resolver.
func (r *renamed) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addrs, _, err := r.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addrs}, err
}

// smart returns a routing table that sends all mail to one smarthost.
func smart(t *testing.T, r route.Resolver, host string) *route.Table {
	t.Helper()
	table, err := route.New(route.Options{Hostname: "us.example", Resolver: r, Routers: []route.Router{{Name: "smart", Hosts: [][]string{{host}}}}})
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// Queued mail is delivered soon after the smarthost recovers, without new mail to trigger it, however it
// recovers and even if this node restarted meanwhile.
func TestMailIsDeliveredWhenHostRecovers(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	const many = 20
	for name, c := range map[string]struct {
		takeDown func(h *testNode, r *renamed)
		back     func(h *testNode, r *renamed)
	}{
		"at its address": {
			func(h *testNode, _ *renamed) { h.remote("new.example").change(func(r *remote) { r.refuse = true }) },
			func(h *testNode, _ *renamed) { h.remote("new.example").change(func(r *remote) { r.refuse = false }) },
		},
		"at another address": {
			func(_ *testNode, r *renamed) { r.set("smart.example", "old.example") },
			func(_ *testNode, r *renamed) { r.set("smart.example", "new.example") },
		},
		"in the DNS": {
			func(_ *testNode, r *renamed) { r.set("smart.example", "nobody.example") },
			func(_ *testNode, r *renamed) { r.set("smart.example", "new.example") },
		},
		"and the DNS too": {
			func(_ *testNode, r *renamed) { r.set("smart.example", "") },
			func(_ *testNode, r *renamed) { r.set("smart.example", "new.example") },
		},
		"by another name": {
			func(_ *testNode, r *renamed) { r.set("smart.example", "old.example") },
			func(h *testNode, r *renamed) {
				h.rules(func(rules *Rules) { rules.Router = smart(h.t.(*testing.T), r, "new.example") })
			},
		},
	} {
		for _, restarted := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", restarted ", restarted), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := open(t, func(o *Options) { o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour) })
					names := &renamed{testNet: h.testNet, names: map[string]string{"smart.example": "new.example"}}
					h.rules(func(r *Rules) { r.Router = smart(t, names, "smart.example") })
					h.remote("old.example").refuse = true
					newHost := h.remote("new.example")
					c.takeDown(h, names)
					for i := range many {
						h.submit(nil, fmt.Sprintf("1@d%d.example", i))
					}
					time.Sleep(40 * time.Minute)
					if restarted {
						h.restart()
						time.Sleep(time.Minute)
					}
					c.back(h, names)
					start := time.Now()
					h.waitFor("the mail is there", func() bool { return len(newHost.got()) == many })
					if elapsed := time.Since(start); elapsed > 2*time.Minute || elapsed > 20*time.Second && !strings.Contains(name, "DNS") {
						t.Errorf("delivery resumed after %v, want at most 20s (2m if DNS failed)", elapsed)
					}
				})
			})
		}
	}
}

// An operator's retry connects at once, even to a host that is known to be down.
func TestOperatorRetryIgnoresBackoff(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, takeDown := range []time.Duration{time.Minute, time.Hour} {
		for _, all := range []bool{false, true} {
			t.Run(fmt.Sprint(takeDown, ", all ", all), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := open(t, func(o *Options) { o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour) })
					a := h.remote("a.example")
					a.refuse = true
					var ids []mail.MessageID
					for i := range 20 {
						ids = append(ids, h.submit(nil, fmt.Sprint(i, "@a.example")))
					}
					time.Sleep(takeDown)
					retry := func() {
						var err error
						if all {
							_, err = h.ApplyActionToAll(t.Context(), queue.ActionRetry, query.Selection{}, "ann", "")
						} else {
							err = h.ApplyAction(t.Context(), queue.ActionRetry, ids[7], "ann", "")
						}
						if err != nil {
							t.Fatal(err)
						}
					}
					before := a.refusedConnections()
					retry()
					time.Sleep(time.Second)
					if a.refusedConnections() == before {
						t.Error("the retry caused no connection attempt")
					}
					a.change(func(r *remote) { r.refuse = false })
					retry()
					start := time.Now()
					h.waitFor("all mail is there", func() bool { return len(a.got()) == len(ids) })
					if elapsed := time.Since(start); elapsed > 10*time.Second {
						t.Errorf("delivery after the retry took %v, want at most 10s", elapsed)
					}
				})
			})
		}
	}
}

// lateNames is a testNet whose MX lookups can be made slow.
type lateNames struct {
	*testNet
	slow atomic.Bool
}

func (s *lateNames) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	if s.slow.Load() {
		time.Sleep(3 * time.Second)
	}
	return s.testNet.LookupMX(ctx, domain)
}

// If a domain's DNS is slow, new mail does not wait until the whole backlog has been routed.
func TestNewMailIsRoutedAheadOfBacklog(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	const many = 1000
	synctest.Test(t, func(t *testing.T) {
		names := &lateNames{testNet: &testNet{remotes: map[string]*remote{}}}
		h := open(t, func(o *Options) {
			router, err := route.New(route.Options{Hostname: "us.example", Resolver: names, Routers: []route.Router{{Name: "internet", MX: true}}})
			if err != nil {
				t.Fatal(err)
			}
			o.Rules.Router, o.Rules.Retry, o.Sites.Dial = router, every(t, 2*time.Hour, 96*time.Hour), names.dial
		})
		a := names.remote("a.example")
		a.reply = func(line string) string {
			if strings.HasPrefix(line, "RCPT") {
				return "451 not now"
			}
			return ""
		}
		for i := range many {
			h.submit(nil, fmt.Sprint("old", i, "@a.example"))
		}
		time.Sleep(time.Hour)
		a.change(func(r *remote) { r.reply = nil })
		names.slow.Store(true)
		if _, err := h.ApplyActionToAll(t.Context(), queue.ActionRetry, query.Selection{}, "ann", ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for i := range 5 {
			start := time.Now()
			to := fmt.Sprint("new", i, "@a.example")
			h.submit(nil, to)
			h.waitFor("the new message", func() bool {
				return slices.ContainsFunc(a.got(), func(l receivedMessage) bool { return strings.Contains(l.to[0], to) })
			})
			if elapsed, n := time.Since(start), len(a.got()); elapsed > 10*time.Second {
				t.Errorf("new message %d took %v, with %d delivered; want at most 10s", i, elapsed, n)
			}
		}
		if n := len(a.got()); n > many*9/10 {
			t.Errorf("%d messages were already delivered, so there was no backlog to test", n)
		}
	})
}

// Mail deferred before its destination was suspended is tried as soon as the suspension ends, even if the
// retry request arrives before the end has propagated.
func TestResumedMailIsTried(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour) })
		a := h.remote("a.example")
		a.refuse = true
		h.submit(nil, "1@a.example")
		time.Sleep(time.Hour)
		h.suspend(suspension.SubjectSite, "a.example")
		a.change(func(r *remote) { r.refuse = false })
		h.delivery.Retry(map[string]bool{"a.example": true})
		time.Sleep(5 * time.Second)
		if len(a.got()) != 0 {
			t.Fatal("mail was delivered during the suspension")
		}
		h.resume(suspension.SubjectSite, "a.example")
		start := time.Now()
		h.waitFor("the mail is there", func() bool { return len(a.got()) == 1 })
		if elapsed := time.Since(start); elapsed > 10*time.Second {
			t.Errorf("delivery after the resume took %v, want at most 10s", elapsed)
		}
	})
}

// smartHostDown queues messages for a smarthost that refuses connections, with a retry interval far longer
// than the test. The active queue holds 100 of them.
func smartHostDown(t *testing.T, messages int, takeDown time.Duration) (*testNode, *remote, []mail.MessageID) {
	h := open(t, func(o *Options) { o.Rules.Retry, o.Limits.Jobs = every(t, 2*time.Hour, 96*time.Hour), 400 })
	h.rules(func(r *Rules) { r.Router = smart(t, h.testNet, "smart.example") })
	newHost := h.remote("smart.example")
	newHost.refuse = true
	var ids []mail.MessageID
	for i := range messages {
		ids = append(ids, h.submit(nil, fmt.Sprintf("old%d@a.example", i)))
	}
	time.Sleep(takeDown)
	return h, newHost, ids
}

// Mail that was held while its host recovered is delivered as soon as it is released, and does not delay other
// mail.
func TestReleasedMailIsDeliveredToRecoveredHost(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	const many = 6
	for _, free := range []int{0, many - 1} {
		t.Run(fmt.Sprint("all but ", free), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, newHost, ids := smartHostDown(t, many, 20*time.Minute)
				held := slices.Delete(ids, free, free+1)
				action := func(a queue.Action) {
					for _, id := range held {
						if err := h.ApplyAction(t.Context(), a, id, "ann", ""); err != nil {
							t.Fatal(err)
						}
					}
				}
				expect := func(n int) {
					t.Helper()
					time.Sleep(time.Minute)
					if got := len(newHost.got()); got != n {
						t.Fatalf("%d messages have arrived, want %d", got, n)
					}
				}
				action(queue.ActionHold)
				expect(0)
				newHost.change(func(r *remote) { r.refuse = false })
				expect(1)
				action(queue.ActionRelease)
				expect(many)
			})
		})
	}
}

// A message that arrives after its host has recovered, but before the relay has noticed, does not wait behind
// the backlog.
func TestNewMailAfterRecoveryOvertakesBacklog(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, takeDown := range []time.Duration{time.Minute, 20 * time.Minute} { // the backlog is still due, or already deferred
		t.Run(takeDown.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testMailAfterTheReturn(t, takeDown) })
		})
	}
}

func testMailAfterTheReturn(t *testing.T, takeDown time.Duration) {
	const many = 200
	h, newHost, _ := smartHostDown(t, many, takeDown)
	newHost.change(func(r *remote) {
		r.refuse = false
		r.reply = func(line string) string {
			if strings.HasPrefix(line, "RCPT") {
				time.Sleep(time.Second)
			}
			return ""
		}
	})
	start := time.Now()
	h.submit(nil, "new@a.example")
	h.waitFor("the new message", func() bool {
		return slices.ContainsFunc(newHost.got(), func(l receivedMessage) bool { return strings.Contains(l.to[0], "new@") })
	})
	if elapsed, n := time.Since(start), len(newHost.got()); elapsed > 5*time.Second || n > many/4 {
		t.Errorf("the new message took %v, with %d delivered; want at most 5s and a quarter of the backlog", elapsed, n)
	}
}
