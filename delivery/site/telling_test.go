package site

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/queue/event"
)

// A host that listens on only one of its addresses is described by its reply, whichever address is tried last.
func TestReplyOfAHostOutweighsItsClosedAddress(t *testing.T) {
	refusing := scriptedServer("554 5.7.1 Go away", "")
	for name, x := range map[string]struct {
		v6, v4 func(net.Conn)
		want   event.ErrorKind
	}{
		"IPv6 is closed":  {nil, refusing, event.ErrorGreeting},
		"IPv4 is closed":  {refusing, nil, event.ErrorGreeting},
		"both are closed": {nil, nil, event.ErrorConnect},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{hosts: map[string]func(net.Conn){"::1": x.v6, "127.0.0.1": x.v4}}
			s := newSet(n).Site(target(route.TLSOff, host("localhost", "::1", 0), host("localhost", "127.0.0.1", 0)), Origin{})
			for attempt := range 40 { // the backoffs of the two addresses end at different times
				n.dialled = nil
				if _, failure := s.Connect(t.Context(), nil); failure == nil || failure.Kind != x.want || len(n.dialled) < 2 {
					t.Fatalf("%s: attempt %d has dialed %v and failed with %+v, want both addresses and %v", name, attempt, n.dialled, failure, x.want)
				}
				time.Sleep(time.Duration(attempt) * 10 * time.Second)
			}
		})
	}
}
