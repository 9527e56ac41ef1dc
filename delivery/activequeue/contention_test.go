package activequeue

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/mail"
)

// After a wide outage, many destinations have only a message or two each.
func TestIdleConnectionClosesWhenOthersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(10_000)
		var started []*DestinationQueue
		for i := range 600 {
			if j, start := l.put(fmt.Sprint("m", i), fmt.Sprint("site", i)); start {
				started = append(started, j.Queue)
			}
		}
		if len(started) != 407 || l.Load().Waiting != 600 {
			t.Fatalf("started %d workers with load %+v, want 407 and 600 waiting", len(started), l.Load())
		}
		idle := func(lane *DestinationQueue) time.Duration {
			j := l.Next(lane, 0, func() bool { return false })
			if j == nil {
				t.Fatal("Next() = nil, want a job")
			}
			l.Done(j, time.Time{})
			since := time.Now()
			if l.Next(lane, 2*time.Second, func() bool { return false }) != nil {
				t.Error("Next() returned a job from an empty queue")
			}
			lane.Site.ReleaseSlot()
			l.ReleaseWorker(lane)
			return time.Since(since)
		}
		if kept := idle(started[0]); kept != 0 {
			t.Errorf("an idle connection was kept for %v while other destinations wait, want 0", kept)
		}
		started = append(started, l.AcquireWorkers()...) // a waiting destination gets the free connection
		if len(started) != 408 {
			t.Errorf("%d waiting destinations started, want 1", len(started)-407)
		}
		for _, lane := range started[1:100] {
			idle(lane)
		}
		if kept := idle(started[100]); kept != 2*time.Second {
			t.Errorf("an idle connection was kept for %v with free capacity, want 2s", kept)
		}
	})
}

// open is a transport whose Open always succeeds.
type open struct{}

func (open) Open(context.Context) (transport.Conn, error) { return nil, nil }

// After a start without a network, thousands of untried destinations must not block known good ones.
func TestUnreachedSitesLeaveConnectionsForOthers(t *testing.T) {
	l := newLanes(100_000)
	l.sites.SetTransports(map[string]site.Transport{"here": {Local: open{}}})
	healthy := l.sites.Site(route.Target{Key: "well", Transport: "here"}, site.Origin{})
	if _, failure := healthy.Connect(t.Context(), nil); failure != nil {
		t.Fatal(failure)
	}
	unresponsive := 0
	for i := range 10_000 {
		if _, start := l.put(fmt.Sprint("m", i), fmt.Sprint("silent", i)); start {
			unresponsive++
		}
	}
	unresponsive += len(l.AcquireWorkers())
	if unresponsive != 407 {
		t.Errorf("got %d connections to unreached destinations, want 407", unresponsive)
	}
	add := func(id string) bool {
		k := Key{l.o, mail.MessageID(id)}
		defer l.MarkRouted(k)
		return l.Admit(k) && l.Add(&Job{Key: k, Recipients: []uint32{0}}, healthy)
	}
	for i := range 5 {
		if !add(fmt.Sprint("fresh", i)) {
			t.Errorf("message %d to a healthy destination got no connection", i)
		}
	}
}
