package delivery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/suspension"
	"quorumta/dns"
	"quorumta/queue"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// hopKey is the key of the next hop that routeAllToHop configures.
const hopKey = "hop.example:25 smtp try"

// routeAllToHop routes all mail to hop.example, and returns that server.
func (h *testNode) routeAllToHop() *remote {
	h.rules(func(r *Rules) {
		r.Router = table(h.t, h.testNet, route.Router{Name: "smarthost", Hosts: [][]string{{"hop.example"}}})
	})
	return h.remote("hop.example")
}

// expectWaiting checks the number of messages for each next hop, and that a search and a selection find as many.
func (h *testNode) expectWaiting(want map[string]int) {
	h.t.Helper()
	w, err := h.WaitingMail(h.t.Context())
	got := map[string]int{}
	for key, hop := range w.Hops {
		got[key] = hop.Messages
	}
	if err != nil || len(w.Missing) > 0 || !maps.Equal(got, want) {
		h.t.Fatalf("Waiting() = %v without %v, %v; want %v", got, w.Missing, err, want)
	}
	for key, count := range want {
		s := h.waitingFor(key)
		found, searchErr := h.Search(h.t.Context(), *s.Query, "", 1000)
		page, listErr := h.List(h.t.Context(), s, "", 1000)
		if len(found.Messages) != count || len(page.Messages) != count {
			h.t.Fatalf("%s: a search finds %d (%v) and a list %d (%v), want %d", key, len(found.Messages), searchErr, len(page.Messages), listErr, count)
		}
	}
}

// waitingFor returns the selection of the mail that waits for a next hop.
func (h *testNode) waitingFor(hop string) query.Selection {
	q, err := syntax.Parse(fmt.Sprintf("hop:%q", hop), time.Now())
	if err != nil {
		h.t.Fatal(err)
	}
	return query.Selection{Query: &q}
}

func TestWaitingMailIsCountedAndReroutedWhetherTriedOrNot(t *testing.T) {
	for name, fault := range map[string]func(*testNode, *remote){
		"down":      func(_ *testNode, r *remote) { r.refuse = true },
		"hanging":   func(_ *testNode, r *remote) { r.reply = func(string) string { return "wait" } },
		"deferring": func(_ *testNode, r *remote) { r.reply = always("RCPT", "450 4.2.0 later") },
		"suspended": func(h *testNode, _ *remote) { h.suspend(suspension.SubjectSite, "hop.example") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				fault(h, h.routeAllToHop())
				backup := h.remote("backup.example")
				for i := range 30 {
					h.submit(nil, fmt.Sprint(i, "@alpha.example"), fmt.Sprint(i, "@beta.example"))
				}
				held := h.submit(nil, "held@alpha.example")
				if err := h.ApplyAction(t.Context(), queue.ActionHold, held, "op", ""); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
				h.expectWaiting(map[string]int{hopKey: 30})

				if n, err := rerouteAll(t, h.Queue, h.waitingFor("hop.example:26"), "backup.example"); n != 0 || err != nil {
					t.Fatalf("rerouteAll(another port) = %d, %v, want 0", n, err)
				}
				if n, err := rerouteAll(t, h.Queue, h.waitingFor("HOP.example"), "backup.example"); n != 30 || err != nil {
					t.Fatalf("rerouteAll() = %d, %v, want 30", n, err)
				}
				if _, err := h.ApplyActionToAll(t.Context(), queue.ActionRetry, query.Selection{}, "op", ""); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
				if got := len(backup.got()); got != 30 {
					t.Errorf("the new next hop has received %d messages, want 30", got)
				}
				h.expectWaiting(nil)
			})
		})
	}
}

func TestWaitingMailForMXHostsIsCountedAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("a.example").reply = always("RCPT", "450 4.2.0 later")
		h.remote("b.example").refuse = true
		h.submit(nil, "1@a.example", "1@b.example")
		h.submit(nil, "2@a.example")
		time.Sleep(time.Second)
		want := map[string]int{"a.example:25 smtp try": 2, "b.example:25 smtp try": 1}
		h.expectWaiting(want)
		h.restart()
		h.expectWaiting(want)
		h.routeAllToHop().refuse = true
		h.expectWaiting(map[string]int{hopKey: 2})
	})
}

// brokenNames is a resolver whose MX lookups fail for broken.example, and hang for slow.example.
type brokenNames struct{ *testNet }

// LookupMX implements route.Resolver.
func (n brokenNames) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	switch domain {
	case "slow.example":
		<-ctx.Done()
		return nil, dns.Origin{}, ctx.Err()
	case "broken.example":
		return nil, dns.Origin{}, errors.New("server failure")
	}
	return n.testNet.LookupMX(ctx, domain)
}

func TestUnknownNextHopIsNeverOmittedSilently(t *testing.T) {
	for domain, want := range map[string][2]int{"a.example": {0, 0}, "broken.example": {1, 0}, "slow.example": {1, 0}, "trap.example": {0, 1}} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, nil)
			h.remote("a.example").refuse = true
			failing := condition(t, `rcpt.domain == "trap.example" && int(rcpt.local) > 0`)
			routers := []route.Router{{Name: "trap", If: failing, Hosts: [][]string{{"hop.example"}}}, {Name: "internet", MX: true}}
			table, err := route.New(route.Options{Hostname: "us.example", Resolver: brokenNames{h.testNet}, Routers: routers})
			if err != nil {
				t.Fatal(err)
			}
			h.rules(func(r *Rules) { r.Router = table })
			h.submit(nil, "x@a.example")
			h.submit(nil, "x@"+domain)
			time.Sleep(time.Second)
			if w, err := h.WaitingMail(t.Context()); err != nil || [2]int{w.Unlocated, w.Unrouted} != want {
				t.Errorf("%s: Waiting() = %+v, %v, want %v unlocated and unrouted", domain, w, err, want)
			}
			unknown := want != [2]int{}
			s := h.waitingFor("a.example")
			if found, err := h.Search(t.Context(), *s.Query, "", 10); err != nil || (len(found.Missing) > 0) != unknown {
				t.Errorf("%s: a search lacks %q, %v", domain, found.Missing, err)
			}
			if n, err := h.ApplyActionToAll(t.Context(), queue.ActionHold, s, "op", ""); n == 0 || errors.Is(err, queue.ErrUnlocated) != unknown {
				t.Errorf("%s: OperateAll() = %d, %v", domain, n, err)
			}
		})
	}
}

// openWithDueAge starts a test node, and returns a function that reads the metric behind QuorumtaMailDoesNotMove.
func openWithDueAge(t *testing.T) (*testNode, func() time.Duration) {
	reader := sdkmetric.NewManualReader()
	h := openQueue(t, queue.Options{Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("queue")}, nil)
	return h, func() time.Duration {
		var all metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &all); err != nil {
			t.Fatal(err)
		}
		for _, m := range all.ScopeMetrics[0].Metrics {
			if m.Name == "quorumta_queue_oldest_due_age" {
				return time.Duration(m.Data.(metricdata.Gauge[float64]).DataPoints[0].Value * float64(time.Second))
			}
		}
		t.Fatal("the metric is missing")
		return 0
	}
}

func TestOnlyAForgottenSuspensionIsReported(t *testing.T) {
	const lifetime = 10 * time.Minute
	for lasts, forgotten := range map[time.Duration]bool{0: true, 9 * time.Minute: false, time.Hour: true} {
		for subject, name := range map[suspension.Subject]string{suspension.SubjectSite: "hop.example:25", suspension.SubjectDomain: "alpha.example"} {
			synctest.Test(t, func(t *testing.T) {
				h, dueAge := openWithDueAge(t)
				h.routeAllToHop()
				h.rules(func(r *Rules) { r.Retry = every(t, time.Minute, lifetime) })
				note := state.Entry{Key: suspension.Key(subject, name), By: "op"}
				if lasts > 0 {
					note.Until = time.Now().Add(lasts)
				}
				if err := h.SetOperatorEntry(t.Context(), note); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				if _, blocking := h.delivery.SuspendedHops(); (len(blocking) == 1) != (subject == suspension.SubjectSite) {
					t.Errorf("%s: SuspendedHops() = %v", subject, blocking)
				}
				h.submit(nil, "1@alpha.example")
				time.Sleep(lifetime/2 - 30*time.Second)
				if got := h.delivery.overdueSuspensions(); len(got) > 0 || dueAge() > 0 {
					t.Errorf("%s for %v: forgotten() = %v and the due age is %v, want neither yet", subject, lasts, got, dueAge())
				}
				time.Sleep(time.Minute)
				if _, got := h.delivery.overdueSuspensions()[string(subject)+" "+name]; got != forgotten {
					t.Errorf("%s for %v: forgotten = %v, want %v", subject, lasts, got, forgotten)
				}
				h.resume(subject, name)
				h.waitEmpty()
				if got := h.delivery.overdueSuspensions(); len(got) > 0 {
					t.Errorf("forgotten() = %v after the suspension has ended", got)
				}
			})
		}
	}
}

func TestMailIsOverdueUnlessItLeavesUnderARateLimit(t *testing.T) {
	for name, x := range map[string]struct {
		setUp func(*testNode, *remote)
		// deferred is set if the mail is not due between its attempts.
		deferred, overdue bool
	}{
		"the hop's limit": {setUp: func(_ *testNode, hop *remote) { hop.reply = acceptEvery(20 * time.Second) }, deferred: true},
		"a rule's limit": {setUp: func(h *testNode, _ *remote) {
			h.rules(func(r *Rules) {
				r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) { return &limit.Rule{MessagesPerMinute: 2}, nil }
			})
		}},
		"a hang": {setUp: func(_ *testNode, hop *remote) { hop.reply = func(string) string { return "wait" } }, overdue: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, dueAge := openWithDueAge(t)
			hop := h.routeAllToHop()
			x.setUp(h, hop)
			for i := range 100 {
				h.submit(nil, fmt.Sprint(i, "@alpha.example"))
			}
			time.Sleep(3 * time.Minute)
			totals, err := h.Count(t.Context())
			if age := dueAge(); err != nil || (totals.Due == 0 && !x.deferred) || (age > time.Minute) != x.overdue {
				t.Errorf("%s: the due age is %v with %d messages due (%v) and %d delivered", name, age, totals.Due, err, len(hop.got()))
			}
			if list := h.delivery.refusingSites(); len(list) > 0 {
				t.Errorf("%s: refusingSites() = %v, want none", name, list)
			}
		})
	}
}

// acceptEvery returns the replies of a server that accepts one message in each interval.
func acceptEvery(interval time.Duration) func(string) string {
	var mu sync.Mutex
	var next time.Time
	return func(line string) string {
		mu.Lock()
		defer mu.Unlock()
		if !strings.HasPrefix(line, "MAIL") {
			return ""
		}
		if time.Now().Before(next) {
			return "421 4.4.2 Message submission rate for this client has exceeded the configured limit"
		}
		next = time.Now().Add(interval)
		return ""
	}
}

// rerouteAll reroutes the selected messages to host, and returns how many it has changed.
func rerouteAll(t *testing.T, q *queue.Queue, s query.Selection, host string) (n int, err error) {
	change := queue.Change{Action: queue.ActionReroute, Hosts: []string{host}, By: "op"}
	err = q.ChangeAll(t.Context(), change, s, func(e queue.Effect) {
		if e.SkipReason == "" && !e.OutcomeUnknown {
			n++
		}
	})
	return n, err
}

// Mail that is not tried cannot notice a repair, so it does not keep the failure of an MX host current.
func TestFailureIsStaleIfItsMailIsHeldOrSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		for _, domain := range []string{"waits.example", "suspended.example", "held.example"} {
			h.remote(domain).refuse = true
		}
		h.submit(nil, "1@waits.example", "1@suspended.example")
		held := h.submit(nil, "1@held.example")
		time.Sleep(time.Second)
		if err := h.ApplyAction(t.Context(), queue.ActionHold, held, "op", ""); err != nil {
			t.Fatal(err)
		}
		h.suspend(suspension.SubjectDomain, "suspended.example")
		stale := map[string]bool{}
		for _, s := range h.delivery.sites.All() {
			stale[s.Status().Hosts[0]] = h.delivery.IsStale(s)
		}
		if want := map[string]bool{"waits.example": false, "suspended.example": true, "held.example": true}; !maps.Equal(stale, want) {
			t.Errorf("stale = %v, want %v", stale, want)
		}
	})
}
