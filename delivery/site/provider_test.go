package site

import (
	"testing"
	"time"

	"quorumta/delivery/route"
)

// A few delayed messages do not show that a provider would accept more.
func TestLimitsAreTightOnlyWhenUsed(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := New(Options{Now: func() time.Time { return now }}).Site(route.Target{Key: "a", Hosts: []route.Host{{Name: "mta5.am0.yahoodns.net"}}}, Origin{})
	s.CountAccepted(time.Minute)
	for _, c := range []struct {
		messages     int
		waited, want bool
	}{{5, true, false}, {100, false, false}, {100, true, true}} {
		for range c.messages {
			s.CountAccepted(time.Minute)
		}
		s.limited.Store(c.waited)
		now = now.Add(time.Minute)
		if periodEnded, constrained := s.CountAccepted(time.Minute); !periodEnded || constrained != c.want {
			t.Errorf("case %+v: CountAccepted() = %v, %v, want true and the case's value", c, periodEnded, constrained)
		}
	}
}
