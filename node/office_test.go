package node

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/internal/test/outage"
	"quorumta/internal/test/sim"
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
			inVirtualTime(t, func(t *testing.T, stalls *sim.Stalls) {
				o := newOffice(t, stalls, kind, []string{"n1"}, uint64(seed))
				time.Sleep(max(7*time.Minute, 90*kind.interval))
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

func TestOfficeOutagesAreNotified(t *testing.T) {
	for k, kind := range officeKinds {
		for i := range *officeOutages {
			seed := uint64(1000*k + i)
			traffic := officeTraffic
			if kind.interval > time.Minute { // hours of a whole cluster take too long
				traffic.Nodes = nil
			}
			f := outage.Generate(rand.New(rand.NewPCG(seed, 0)), traffic)
			names := []string{"n1"}
			if f.Scope == outage.OneNode || (traffic.Nodes != nil && i%6 == 5) {
				names = traffic.Nodes
			}
			t.Run(fmt.Sprint(kind.name, i), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T, stalls *sim.Stalls) { newOffice(t, stalls, kind, names, seed).endure(f) })
			})
		}
	}
}

// endure checks that a failure on top of the normal traffic is announced once with its scope, and so is its end.
func (o *office) endure(f outage.Failure) {
	o.t.Logf("failure on %d nodes: %+v", len(o.names), f)
	time.Sleep(25 * o.interval)
	o.hop.Set(f)
	limit := 60 * o.interval // two minutes on a busy relay
	if f.Scope == outage.OneMessage {
		o.must(o.submit("n1", officeTraffic.Senders[1], outage.BadUser+"@big.example"))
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
	o.hop.Repair()
	o.await("the end", time.Now(), limit+15*time.Minute, func() bool { return len(o.announced("resolved")) > 0 })
	time.Sleep(max(2*time.Minute, 10*o.interval))
	o.expectNotifications(2)
}

// scopeNames returns the ways in which an alert can name the scope of a failure.
func (o *office) scopeNames(f outage.Failure) []string {
	switch {
	case f.Scope == outage.OneSender:
		return []string{f.Subject, "application " + strings.TrimSuffix(f.Subject, "@corp.example")}
	case f.Scope == outage.OneDomain:
		return []string{"Mail to " + f.Subject}
	case f.Scope == outage.OneNode:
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
