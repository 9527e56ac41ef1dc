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
	"quorumta/internal/dns"
	"quorumta/mail"
	"quorumta/queue"
)

// renamed is a world in which names of hosts lead to others; "" is a name server that does not answer.
type renamed struct {
	*world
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
		return r.world.LookupHost(ctx, name)
	case to == "":
		return nil, dns.Origin{}, dns.ErrTemporary
	}
	return r.world.LookupHost(ctx, to)
}

// LookupNamed implements route.Resolver.
func (r *renamed) LookupNamed(ctx context.Context, name string) (dns.Named, error) {
	addrs, _, err := r.LookupHost(ctx, name)
	return dns.Named{Name: name, Addrs: addrs}, err
}

// smart sends all mail to one host.
func smart(t *testing.T, r route.Resolver, host string) *route.Table {
	t.Helper()
	table, err := route.New(route.Options{Hostname: "us.example", Resolver: r, Routers: []route.Router{{Name: "smart", Hosts: [][]string{{host}}}}})
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// TestMailGoesWhenItsHostIsBack: within seconds and without new mail, however the host that takes all
// mail comes back, and whether this node was restarted meanwhile.
func TestMailGoesWhenItsHostIsBack(t *testing.T) {
	const many = 20
	for name, c := range map[string]struct {
		away func(h *house, r *renamed)
		back func(h *house, r *renamed)
	}{
		"at its address": {
			func(h *house, _ *renamed) { h.remote("new.example").change(func(r *remote) { r.refuse = true }) },
			func(h *house, _ *renamed) { h.remote("new.example").change(func(r *remote) { r.refuse = false }) },
		},
		"at another address": {
			func(_ *house, r *renamed) { r.set("smart.example", "old.example") },
			func(_ *house, r *renamed) { r.set("smart.example", "new.example") },
		},
		"in the DNS": {
			func(_ *house, r *renamed) { r.set("smart.example", "nobody.example") },
			func(_ *house, r *renamed) { r.set("smart.example", "new.example") },
		},
		"and the DNS too": {
			func(_ *house, r *renamed) { r.set("smart.example", "") },
			func(_ *house, r *renamed) { r.set("smart.example", "new.example") },
		},
		"by another name": {
			func(_ *house, r *renamed) { r.set("smart.example", "old.example") },
			func(h *house, r *renamed) {
				h.rules(func(rules *Rules) { rules.Router = smart(h.t.(*testing.T), r, "new.example") })
			},
		},
	} {
		for _, restarted := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", restarted ", restarted), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := open(t, func(o *Options) { o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour) })
					names := &renamed{world: h.world, names: map[string]string{"smart.example": "new.example"}}
					h.rules(func(r *Rules) { r.Router = smart(t, names, "smart.example") })
					h.remote("old.example").refuse = true
					there := h.remote("new.example")
					c.away(h, names)
					for i := range many {
						h.submit(nil, fmt.Sprintf("1@d%d.example", i))
					}
					time.Sleep(40 * time.Minute)
					if restarted {
						h.restart()
						time.Sleep(time.Minute)
					}
					c.back(h, names)
					began := time.Now()
					h.waitFor("the mail is there", func() bool { return len(there.got()) == many })
					if took := time.Since(began); took > 2*time.Minute || took > 20*time.Second && !strings.Contains(name, "DNS") {
						t.Errorf("after %v", took)
					}
				})
			})
		}
	}
}

// TestRetryTries: what an operator wants tried is tried at once, whatever is known of its host.
func TestRetryTries(t *testing.T) {
	for _, away := range []time.Duration{time.Minute, time.Hour} {
		for _, all := range []bool{false, true} {
			t.Run(fmt.Sprint(away, ", all ", all), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := open(t, func(o *Options) { o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour) })
					a := h.remote("a.example")
					a.refuse = true
					var ids []mail.MessageID
					for i := range 20 {
						ids = append(ids, h.submit(nil, fmt.Sprint(i, "@a.example")))
					}
					time.Sleep(away)
					retry := func() {
						var err error
						if all {
							_, err = h.OperateAll(t.Context(), queue.ActRetry, queue.Selection{}, "ann", "")
						} else {
							err = h.Operate(t.Context(), queue.ActRetry, ids[7], "ann", "")
						}
						if err != nil {
							t.Fatal(err)
						}
					}
					before := a.knocks()
					retry()
					time.Sleep(time.Second)
					if a.knocks() == before {
						t.Error("nobody has connected")
					}
					a.change(func(r *remote) { r.refuse = false })
					retry()
					began := time.Now()
					h.waitFor("all mail is there", func() bool { return len(a.got()) == len(ids) })
					if took := time.Since(began); took > 10*time.Second {
						t.Errorf("after %v", took)
					}
				})
			})
		}
	}
}

// lateNames is a world whose name servers take their time once there is a backlog.
type lateNames struct {
	*world
	slow atomic.Bool
}

func (s *lateNames) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	if s.slow.Load() {
		time.Sleep(3 * time.Second)
	}
	return s.world.LookupMX(ctx, domain)
}

// TestNewMailIsRoutedBesideABacklog: where a domain's DNS is slow, new mail for it does not wait until
// all has been routed that waited.
func TestNewMailIsRoutedBesideABacklog(t *testing.T) {
	const many = 1000
	synctest.Test(t, func(t *testing.T) {
		names := &lateNames{world: &world{remotes: map[string]*remote{}}}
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
		if _, err := h.OperateAll(t.Context(), queue.ActRetry, queue.Selection{}, "ann", ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for i := range 5 {
			began := time.Now()
			to := fmt.Sprint("new", i, "@a.example")
			h.submit(nil, to)
			h.waitFor("the new message", func() bool {
				return slices.ContainsFunc(a.got(), func(l letter) bool { return strings.Contains(l.to[0], to) })
			})
			if took, n := time.Since(began), len(a.got()); took > 10*time.Second {
				t.Errorf("new message %d after %v, when %d had gone", i, took, n)
			}
		}
		if n := len(a.got()); n > many*9/10 {
			t.Errorf("%d had gone: there was no backlog", n)
		}
	})
}

// TestResumedMailIsTried: what had been put off before its site was suspended is tried as soon as the
// order has ended, though its end is not known everywhere when somebody wants the site tried.
func TestResumedMailIsTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour) })
		a := h.remote("a.example")
		a.refuse = true
		h.submit(nil, "1@a.example")
		time.Sleep(time.Hour)
		h.suspend(suspension.OfSite, "a.example")
		a.change(func(r *remote) { r.refuse = false })
		h.delivery.Retry(map[string]bool{"a.example": true})
		time.Sleep(5 * time.Second)
		if len(a.got()) != 0 {
			t.Fatal("it does not wait")
		}
		h.resume(suspension.OfSite, "a.example")
		began := time.Now()
		h.waitFor("the mail is there", func() bool { return len(a.got()) == 1 })
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("after %v", took)
		}
	})
}

// smartHostAway has mail wait for a smart host that refuses connections, for much longer than the test.
// The window has room for a hundred of them.
func smartHostAway(t *testing.T, messages int, away time.Duration) (*house, *remote, []mail.MessageID) {
	h := open(t, func(o *Options) { o.Rules.Retry, o.Limits.Window = every(t, 2*time.Hour, 96*time.Hour), 400 })
	h.rules(func(r *Rules) { r.Router = smart(t, h.world, "smart.example") })
	there := h.remote("smart.example")
	there.refuse = true
	var ids []mail.MessageID
	for i := range messages {
		ids = append(ids, h.submit(nil, fmt.Sprintf("old%d@a.example", i)))
	}
	time.Sleep(away)
	return h, there, ids
}

// TestHeldMailGoesWhenItsHostIsBack: mail that was held while its host came back does not wait for its
// next attempt once it is released, and does not keep other mail waiting.
func TestHeldMailGoesWhenItsHostIsBack(t *testing.T) {
	const many = 6
	for _, free := range []int{0, many - 1} {
		t.Run(fmt.Sprint("all but ", free), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, there, ids := smartHostAway(t, many, 20*time.Minute)
				held := slices.Delete(ids, free, free+1)
				act := func(a queue.Act) {
					for _, id := range held {
						if err := h.Operate(t.Context(), a, id, "ann", ""); err != nil {
							t.Fatal(err)
						}
					}
				}
				expect := func(n int) {
					t.Helper()
					time.Sleep(time.Minute)
					if got := len(there.got()); got != n {
						t.Fatalf("%d messages have arrived, want %d", got, n)
					}
				}
				act(queue.ActHold)
				expect(0)
				there.change(func(r *remote) { r.refuse = false })
				expect(1)
				act(queue.ActRelease)
				expect(many)
			})
		})
	}
}

// TestMailRightAfterTheReturnGoesFirst: a message that comes when its host is back, but before the
// relay has noticed that, does not wait behind the backlog.
func TestMailRightAfterTheReturnGoesFirst(t *testing.T) {
	for _, away := range []time.Duration{time.Minute, 20 * time.Minute} { // it is due, or it is put off
		t.Run(away.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testMailAfterTheReturn(t, away) })
		})
	}
}

func testMailAfterTheReturn(t *testing.T, away time.Duration) {
	const many = 200
	h, there, _ := smartHostAway(t, many, away)
	there.change(func(r *remote) {
		r.refuse = false
		r.reply = func(line string) string {
			if strings.HasPrefix(line, "RCPT") {
				time.Sleep(time.Second)
			}
			return ""
		}
	})
	began := time.Now()
	h.submit(nil, "new@a.example")
	h.waitFor("the new message", func() bool {
		return slices.ContainsFunc(there.got(), func(l letter) bool { return strings.Contains(l.to[0], "new@") })
	})
	if took, n := time.Since(began), len(there.got()); took > 5*time.Second || n > many/4 {
		t.Errorf("after %v, when %d had gone", took, n)
	}
}
