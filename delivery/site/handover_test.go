package site

import (
	"net"
	"testing"
	"testing/synctest"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/event"
)

var tooManyConnections = Failure{Kind: event.ErrorGreeting, Reply: mail.Reply{Code: 421, Enhanced: "4.7.0", Text: "too many connections"}}

func TestConnectionsAreHandedOverOnceAfterARefusal(t *testing.T) {
	for _, refused := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
			s := newSet(n).Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
			s.AcquireSlot()
			conn, _ := s.Connect(t.Context(), nil)
			if refused {
				s.RecordConnectionFailure(tooManyConnections)
			}
			s.RecordSuccess()
			if s.HandOverConnections() {
				t.Error("connections were handed over while one was in use")
			}
			conn.Close(t.Context())
			s.ReleaseSlot()
			if first, second := s.HandOverConnections(), s.HandOverConnections(); first != refused || second {
				t.Errorf("refused %t: HandOverConnections() = %t, then %t", refused, first, second)
			}
		})
	}
}

func TestHandoverEndsOnlyABackoffForTooManyConnections(t *testing.T) {
	for failure, want := range map[Failure]bool{tooManyConnections: true, {Kind: event.ErrorRefused}: false} {
		s := newSet(&network{}).Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
		s.RecordConnectionFailure(failure)
		s.TakeOverConnections()
		if got := s.AcquireSlot(); got != want {
			t.Errorf("after %v: AcquireSlot() = %t, want %t", failure.Reply, got, want)
		}
	}
}

func TestHandoverLetsTheConnectionLimitGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
		s := newSet(n).Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
		conn, _ := s.Connect(t.Context(), nil)
		defer conn.Close(t.Context())
		s.RecordConnectionFailure(tooManyConnections)
		s.TakeOverConnections()
		s.RecordSuccess()
		if limit := s.Status().Limit; limit != 2 {
			t.Errorf("connection limit = %d, want 2", limit)
		}
	})
}
