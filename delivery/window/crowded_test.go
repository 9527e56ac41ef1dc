package window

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

// A worker with nothing to send keeps its connection for a while, unless others wait
// for its right: after an outage of very many sites each has a message or two.
func TestIdleGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(10_000)
		var begun []*Lane
		for i := range 600 {
			if j, start := l.put(fmt.Sprint("m", i), fmt.Sprint("site", i)); start {
				begun = append(begun, j.Lane)
			}
		}
		if len(begun) != 407 || l.Load().Waiting != 600 {
			t.Fatalf("%d workers, %+v", len(begun), l.Load())
		}
		idle := func(lane *Lane) time.Duration {
			j := l.Next(lane, 0)
			if j == nil {
				t.Fatal("no job")
			}
			l.Done(j, time.Time{})
			since := time.Now()
			if l.Next(lane, 2*time.Second) != nil {
				t.Error("a job from nowhere")
			}
			lane.Site.End()
			l.Ended(lane)
			return time.Since(since)
		}
		if kept := idle(begun[0]); kept != 0 {
			t.Errorf("200 sites wait, and an idle connection is kept for %v", kept)
		}
		begun = append(begun, l.Starts()...) // those that waited have their turn
		if len(begun) != 408 {
			t.Errorf("%d had their turn", len(begun)-407)
		}
		for _, lane := range begun[1:100] {
			idle(lane)
		}
		if kept := idle(begun[100]); kept != 2*time.Second {
			t.Errorf("there is room, and an idle connection is kept for %v", kept)
		}
	})
}

// open is a transport that is always there.
type open struct{}

func (open) Open(context.Context) (transport.Conn, error) { return nil, nil }

// TestSilentSitesLeaveRoom: ten thousand sites that nobody has reached yet, as after a
// start without a network, do not keep mail waiting for those that were reached.
func TestSilentSitesLeaveRoom(t *testing.T) {
	l := newLanes(100_000)
	l.sites.SetTransports(map[string]site.Transport{"here": {Local: open{}}})
	well := l.sites.Site(route.Target{Key: "well", Transport: "here"})
	if _, failure := well.Connect(t.Context(), nil); failure != nil {
		t.Fatal(failure)
	}
	silent := 0
	for i := range 10_000 {
		if _, start := l.put(fmt.Sprint("m", i), fmt.Sprint("silent", i)); start {
			silent++
		}
	}
	silent += len(l.Starts())
	if silent != 407 {
		t.Errorf("%d connections to silent sites", silent)
	}
	add := func(id string) bool {
		k := Key{l.o, mail.MessageID(id)}
		defer l.Routed(k)
		return l.Admit(k) && l.Add(&Job{Key: k, Recipients: []uint32{0}}, well)
	}
	for i := range 5 {
		if !add(fmt.Sprint("fresh", i)) {
			t.Errorf("message %d to a site that is well has to wait", i)
		}
	}
}
