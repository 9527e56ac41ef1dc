package node

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/queue"
	"quorumta/queue/query"
	"quorumta/smtp/smtptest"
	"quorumta/test/sim"
)

var officeOutages = flag.Int("outages", 6, "the number of outages to generate for each kind of office")

var officeKinds = []officeKind{
	{"BusySmarthost", false, 2 * time.Second},
	{"BusyMX", true, 2 * time.Second},
	{"QuietSmarthost", false, 2 * time.Minute},
	{"QuietMX", true, 2 * time.Minute},
}

func TestOfficeMistakesAreNotNotified(t *testing.T) {
	for seed, kind := range officeKinds {
		t.Run(kind.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
				names := []string{"n1"}
				if *allIncidents && kind.interval < time.Minute {
					names = officeTraffic.Nodes
				}
				o := newOffice(t, stalls, kind, names, uint64(seed))
				time.Sleep(max(7*time.Minute, 90*kind.interval))
				o.restartAtNight()
				o.locked(func() {
					if arrived := len(o.hop.Arrivals()); len(o.alerts) > 0 || arrived < 80 {
						t.Errorf("%d messages arrived, with the notifications %v", arrived, o.alerts)
					}
				})
				// This shows that the channel works, and that the printer's dead letters hide no others.
				o.must(o.submit("n1", "billing@nowhere.example", "gone@big.example"))
				o.await("the dead letter", time.Now(), 2*time.Minute, func() bool {
					return len(o.received("QuorumtaDeadLetters", "billing has 1 dead letter", "firing")) == 1
				})
			})
		})
	}
}

// restartAtNight leaves the deferred part of a mailing in the queue, and restarts each node while no new mail arrives.
// In a cluster, that causes elections.
func (o *office) restartAtNight() {
	o.closed.Store(true)
	for i := range 12 {
		for _, to := range []string{"user%d@typo.example", "full%d@bank.example", "user%d@big.example", "user%d@bank.example", "user%d@campus.example"} {
			o.must(o.submit("n1", "ann@corp.example", fmt.Sprintf(to, i)))
		}
		time.Sleep(time.Second)
	}
	for _, name := range o.names {
		o.start(name)
		time.Sleep(20 * time.Second)
	}
	_, err := o.nodes["n1"].queue.ApplyActionToAll(o.t.Context(), queue.ActionRetry, query.Selection{}, "ann", "")
	o.must(err)
	time.Sleep(3 * time.Minute)
}

// An application with one recipient fails, and then all mail does. The second incident outlasts a restart.
func TestOverlappingOutagesAreNotified(t *testing.T) {
	for seed := range *officeOutages {
		kind := officeKinds[seed%2]
		t.Run(fmt.Sprint(kind.name, seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
				r := rand.New(rand.NewPCG(uint64(seed), 2))
				o := newOffice(t, stalls, kind, []string{"n1"}, uint64(seed))
				o.endureBoth(generateFailure(r, smtptest.OneSender), generateFailure(r, smtptest.WholeHop))
			})
		})
	}
}

// generateFailure returns a random failure with a reply in the given scope.
func generateFailure(r *rand.Rand, scope smtptest.FailureScope) smtptest.Failure {
	for {
		if f := smtptest.GenerateFailure(r, officeTraffic); f.Scope == scope && f.Reply != smtptest.Stall {
			return f
		}
	}
}

// endureBoth checks that a failure of the application "orders" and a later, wider one are both announced as critical.
func (o *office) endureBoth(narrow, wide smtptest.Failure) {
	narrow.Subject = "orders@corp.example"
	o.t.Logf("failures: %+v, then %+v", narrow, wide)
	for i := range 18 {
		if i == 6 {
			o.ordersFailure.Store(&narrow)
		}
		o.must(o.submit("n1", narrow.Subject, "intake@bank.example"))
		time.Sleep(10 * time.Second)
	}
	hasTitle := func(verdicts string) func() bool {
		return func() bool {
			return slices.ContainsFunc(o.titles, regexp.MustCompile("CRITICAL: Mail ("+verdicts+")").MatchString)
		}
	}
	o.await("the application", time.Now(), 0, hasTitle("of application orders"))
	o.expectNotifications(1)
	o.hop.SetFailure(wide)
	o.await("the outage", time.Now(), 2*time.Minute, hasTitle("is not|is being accepted|to outside"))
	o.closed.Store(true)
	time.Sleep(10 * time.Second)
	o.start("n1")
	time.Sleep(3 * time.Minute)
	o.locked(func() {
		// The application's queued mail now fails for a new cause, which may be announced.
		others := slices.DeleteFunc(o.announced("firing"), func(a stagedAlert) bool { return strings.Contains(a.ID, "orders") })
		if len(others) != 1 || len(o.announced("resolved")) > 0 {
			o.t.Errorf("want one start of the outage and no end, got %v", o.alerts)
		}
	})
}

func TestMailDeferredForADayIsNotified(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
		o := newOffice(t, stalls, officeKinds[2], []string{"n1"}, 0)
		o.closed.Store(true)
		o.must(o.submit("n1", "billing@corp.example", "user@typo.example", "full@bank.example"))
		o.must(o.submit("n1", "orders@corp.example", "user@parked.example"))
		time.Sleep(time.Minute)
		o.stops["n1"]()
		time.Sleep(24*time.Hour - 5*time.Minute)
		o.start("n1")
		time.Sleep(2 * time.Minute)
		o.expectNotifications(0)
		o.await("the warning", time.Now(), 3*time.Minute, func() bool { return len(o.received("QuorumtaMailIsOld", "orders", "firing")) == 1 })
		o.expectNotifications(1)
	})
}

// The printer's address has no mailbox. Neither its single message nor the mail of a sender who is warned is reported.
func TestDeviceThatKeepsFailingIsNotified(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
		names := []string{"n1"}
		if *allIncidents {
			names = officeTraffic.Nodes
		}
		o := newOffice(t, stalls, officeKinds[2], names, 0)
		o.closed.Store(true)
		for i := range 2 {
			node := names[i%len(names)]
			o.must(o.submit(node, "ann@corp.example", "full@bank.example"))
			o.must(o.submit(node, "printer@corp.example", fmt.Sprintf("full%d@bank.example", i)))
			o.must(o.submitFrom(officePrinter, node, "printer@corp.example", "full@bank.example"))
		}
		o.must(o.submitFrom(officePrinter, "n1", "printer@corp.example", "gone@bank.example"))
		time.Sleep(time.Minute)
		o.kill(names...)
		time.Sleep(25 * time.Hour)
		for _, name := range names {
			o.start(name)
		}
		for _, name := range []string{"QuorumtaMailIsOld", "QuorumtaDeadLetters"} {
			o.await(name, time.Now(), 4*time.Minute, func() bool { return len(o.received(name, officePrinter, "firing")) == 1 })
			o.must(o.submitFrom(officePrinter, "n1", "printer@corp.example", "gone@bank.example"))
		}
		o.expectNotifications(1)
	})
}

// A smarthost does not greylist its own clients, so only an MX host gets the benefit of the doubt.
func TestUnspecificDeferralIsNotified(t *testing.T) {
	for _, kind := range officeKinds[:2] {
		t.Run(kind.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
				o := newOffice(t, stalls, kind, []string{"n1"}, 0)
				time.Sleep(time.Minute)
				o.hop.SetFailure(smtptest.Failure{
					Scope: smtptest.OneDomain, Subject: "big.example", Step: smtptest.StepFinalDot, Reply: "451 4.7.1 Try again later",
				})
				if kind.mx {
					time.Sleep(3 * time.Minute)
					o.expectNotifications(0)
					_, err := o.nodes["n1"].queue.ApplyActionToAll(t.Context(), queue.ActionRetry, query.Selection{}, "ann", "")
					o.must(err)
				}
				o.await("the alert", time.Now(), 2*time.Minute, func() bool { return len(o.received("", "Mail to big.example", "firing")) > 0 })
			})
		})
	}
}

func TestOfficeOutagesAreNotified(t *testing.T) {
	for k, kind := range officeKinds {
		for i := range *officeOutages {
			seed := uint64(1000*k + i)
			traffic := officeTraffic
			if kind.interval > time.Minute { // hours of a whole cluster take too long
				traffic.Nodes = nil
			}
			f := smtptest.GenerateFailure(rand.New(rand.NewPCG(seed, 0)), traffic)
			names := []string{"n1"}
			if f.Scope == smtptest.OneNode || (traffic.Nodes != nil && i%6 == 5) {
				names = traffic.Nodes
			}
			t.Run(fmt.Sprint(kind.name, i), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) { newOffice(t, stalls, kind, names, seed).endure(f) })
			})
		}
	}
}

// endure checks that a failure on top of the normal traffic is announced once with its scope, and so is its end.
func (o *office) endure(f smtptest.Failure) {
	o.t.Logf("failure on %d nodes: %+v", len(o.names), f)
	time.Sleep(25 * o.interval)
	o.hop.SetFailure(f)
	limit := 60 * o.interval // two minutes on a busy relay
	if f.Scope == smtptest.OneMessage {
		o.must(o.submit("n1", officeTraffic.Senders[1], smtptest.BadUser+"@big.example"))
		time.Sleep(limit + time.Minute)
		o.expectNotifications(0)
		return
	}
	o.await("the start", time.Now(), limit, func() bool { return len(o.announced("firing")) > 0 })
	time.Sleep(max(2*time.Minute, 15*o.interval))
	o.expectNotifications(1)
	o.locked(func() {
		summary := o.announced("firing")[0].Summary
		o.t.Log("announced: ", summary)
		if !slices.ContainsFunc(o.scopeNames(f), func(name string) bool { return strings.Contains(summary, name) }) {
			o.t.Errorf("%q names none of %q", summary, o.scopeNames(f))
		}
	})
	o.hop.ClearFailure()
	o.await("the end", time.Now(), limit+15*time.Minute, func() bool { return len(o.announced("resolved")) > 0 })
	time.Sleep(max(2*time.Minute, 10*o.interval))
	o.expectNotifications(2)
}

// scopeNames returns the ways in which an alert can name the scope of a failure.
func (o *office) scopeNames(f smtptest.Failure) []string {
	switch {
	case f.Scope == smtptest.OneSender:
		return []string{f.Subject, "application " + strings.TrimSuffix(f.Subject, "@corp.example")}
	case f.Scope == smtptest.OneDomain:
		return []string{"Mail to " + f.Subject}
	case f.Scope == smtptest.OneNode:
		return []string{"ode " + f.Subject}
	case !o.mx:
		return []string{"Next hop " + officeSmarthost, "Mail to outside domains", "Mail is not"}
	}
	return []string{"Mail to outside domains", "Mail is not"}
}

// announced returns the alerts with a status, except those about dead letters. The mutex must be held.
func (o *office) announced(status string) []stagedAlert {
	return slices.DeleteFunc(o.received("", "", status), func(a stagedAlert) bool { return a.Name == "QuorumtaDeadLetters" })
}

// expectNotifications checks how many starts and ends have been announced.
func (o *office) expectNotifications(want int) {
	o.t.Helper()
	o.locked(func() {
		if got := slices.Concat(o.announced("firing"), o.announced("resolved")); len(got) != want {
			o.t.Fatalf("got %d notifications, want %d: %v", len(got), want, got)
		}
	})
}
