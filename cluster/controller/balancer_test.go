package controller_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/cluster/controller"
	"quorumta/cluster/health"
)

// fixture is a Balancer on n1, with fake groups and reports from the other nodes.
type fixture struct {
	ctx     context.Context // canceled when the test function returns
	mu      sync.Mutex      // held by change, and by callbacks that read what a test changes
	reports map[string]*health.Report
	groups  map[uint16]*controller.GroupStatus
	prefer  map[uint16]string
	leaving string
	full    bool
	moved   []string
	noticed []string
	mover   *controller.Balancer
}

func (s *fixture) All() (all []controller.GroupStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, shard := range slices.Sorted(maps.Keys(s.groups)) {
		all = append(all, *s.groups[shard])
	}
	return all
}

func (s *fixture) Get(shard uint16) (controller.GroupStatus, error) { return *s.groups[shard], nil }

func (s *fixture) Transfer(_ context.Context, shard uint16, id string) error {
	s.groups[shard].IsLeader = false
	s.moved = append(s.moved, fmt.Sprint(shard, " ", id))
	return nil
}

// change runs f, which modifies the fixture while other goroutines are running.
func (s *fixture) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// advance lets virtual time pass and waits until all other goroutines are blocked, so that the test can read
// the fixture without a lock.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// withMover runs f after n2 and n3 have been responsive for a while. n1 leads the given shards.
func withMover(t *testing.T, shards []uint16, f func(s *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &fixture{reports: map[string]*health.Report{}, groups: map[uint16]*controller.GroupStatus{}, prefer: map[uint16]string{}}
		for _, name := range []string{"n2", "n3"} {
			s.reports[name] = &health.Report{Boot: 1, Incarnation: "i", Shards: map[uint16]health.ReplicaReport{}}
		}
		for _, shard := range shards {
			s.groups[shard] = &controller.GroupStatus{Shard: shard, IsLeader: true, Voters: []string{"n1/i", "n2/i", "n3/i"}}
		}
		others := health.NewPeerMonitor(func(_ context.Context, name string) (health.Report, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if r := s.reports[name]; r != nil {
				return *r, nil
			}
			return health.Report{}, errors.New("it does not answer")
		}, func(context.Context, string, health.Report) {})
		others.SetMembers([]string{"n2", "n3"})
		s.mover = controller.NewBalancer(controller.BalancerOptions{
			Self: "n1", Peers: others, Log: slog.New(slog.DiscardHandler),
			Groups:          s,
			PreferredLeader: func(shard uint16) string { return s.prefer[shard] },
			IneligibleToLead: func() bool {
				s.mu.Lock()
				defer s.mu.Unlock()
				return s.full
			},
			Leaving: func(name string) bool { return name == s.leaving },
			Call: func(_ context.Context, node, _ string, request []byte) ([]byte, error) {
				s.noticed = append(s.noticed, fmt.Sprintf("%s %s", request, node))
				return []byte("{}"), nil
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		s.ctx = ctx
		go others.Run(ctx)
		advance(3 * time.Second)
		f(s)
		cancel()
		synctest.Wait()
	})
}

// A draining node spreads its shards evenly before the others' reports catch up, and avoids a leaving member.
func TestDrainSpreadsLeadershipEvenly(t *testing.T) {
	withMover(t, []uint16{1, 2, 3, 4}, func(s *fixture) {
		if err := s.mover.Drain(s.ctx); err != nil {
			t.Error(err)
		}
		if want := []string{"1 n2/i", "2 n3/i", "3 n2/i", "4 n3/i"}; !slices.Equal(s.moved, want) {
			t.Errorf("moved %v, want %v", s.moved, want)
		}
		if len(s.noticed) > 0 {
			t.Errorf("Drain() sent the cooldown notices %v, want none", s.noticed)
		}
	})
	withMover(t, []uint16{1, 2}, func(s *fixture) {
		s.leaving = "n2"
		if err := s.mover.Drain(s.ctx); err != nil {
			t.Error(err)
		}
		if want := []string{"1 n3/i", "2 n3/i"}; !slices.Equal(s.moved, want) {
			t.Errorf("with n2 leaving moved %v, want %v", s.moved, want)
		}
	})
	withMover(t, []uint16{1, 2}, func(s *fixture) {
		s.prefer[1], s.prefer[2] = "n3", "n3"
		if err := s.mover.Drain(s.ctx); err != nil {
			t.Error(err)
		}
		if want := []string{"1 n3/i", "2 n3/i"}; !slices.Equal(s.moved, want) {
			t.Errorf("with preferred leaders moved %v, want %v", s.moved, want)
		}
	})
	withMover(t, []uint16{1}, func(s *fixture) {
		s.leaving = "n2"
		s.change(func() { s.reports["n3"] = nil })
		advance(3 * time.Second)
		if err := s.mover.Drain(s.ctx); err != nil || !slices.Equal(s.moved, []string{"1 n2/i"}) {
			t.Errorf("with only the leaving member left, moved %v with error %v, want shard 1 on n2", s.moved, err)
		}
	})
}

// Drain fails if the other voters are down, but succeeds for a single-voter group.
func TestDrainFailsOnlyIfOtherVotersAreDown(t *testing.T) {
	withMover(t, []uint16{1}, func(s *fixture) {
		s.change(func() { s.reports["n2"], s.reports["n3"] = nil, nil })
		advance(time.Minute)
		if err := s.mover.Drain(s.ctx); err == nil {
			t.Error("Drain() with all others down succeeded, want an error")
		}
		s.groups[1].Voters = []string{"n1/i"}
		if err := s.mover.Drain(s.ctx); err != nil {
			t.Errorf("Drain() as the only voter = %v, want nil", err)
		}
	})
}

// A node that is low on disk space gives up leadership and receives none.
func TestNodeLowOnSpaceLeadsNothing(t *testing.T) {
	withMover(t, []uint16{1, 2}, func(s *fixture) {
		s.change(func() { s.reports["n2"].LowOnDisk = true })
		advance(time.Second)
		s.prefer[1], s.prefer[2] = "n1", "n2"
		go s.mover.Run(s.ctx)
		advance(5 * time.Second)
		if len(s.moved) > 0 {
			t.Errorf("moved %v, want no transfer to a node that is low on space", s.moved)
		}
		s.change(func() { s.full = true })
		advance(2 * time.Second)
		if want := []string{"1 n3/i", "2 n3/i"}; !slices.Equal(s.moved, want) {
			t.Errorf("moved %v, want %v", s.moved, want)
		}
	})
}

// Leadership stays for a minute after an announced transfer. After a failover or drain, which are not
// announced, it moves to the preferred node at once.
func TestPlannedTransferStartsCooldown(t *testing.T) {
	withMover(t, []uint16{1, 2}, func(s *fixture) {
		s.prefer[1], s.prefer[2] = "n2", "n3"
		if _, err := s.mover.HandleNotice(s.ctx, 1); err != nil {
			t.Fatal(err)
		}
		go s.mover.Run(s.ctx)
		advance(30 * time.Second)
		if want := []string{"2 n3/i"}; !slices.Equal(s.moved, want) {
			t.Errorf("at first moved %v, want %v", s.moved, want)
		}
		s.change(func() { s.groups[2].IsLeader = true }) // a failover brings it back during its cooldown
		advance(20 * time.Second)
		s.mu.Lock() // orders this read before the next transfer
		if len(s.moved) > 1 {
			t.Errorf("moved %v within the cooldown, want only the first transfer", s.moved)
		}
		s.mu.Unlock()
		advance(30 * time.Second)
		if want := []string{"2 n3/i", "1 n2/i", "2 n3/i"}; !slices.Equal(s.moved, want) {
			t.Errorf("after a minute moved %v, want %v", s.moved, want)
		}
		if !slices.Equal(s.noticed, []string{"2 n3", "1 n2", "2 n3"}) {
			t.Errorf("notices = %v, want one per transfer", s.noticed)
		}
	})
}

// After a failover, the shard returns to its preferred leader only when that node has reported the new term.
func TestLeadershipDoesNotReturnToFailedLeader(t *testing.T) {
	withMover(t, []uint16{1}, func(s *fixture) {
		s.change(func() { s.groups[1].Term, s.prefer[1], s.reports["n2"] = 2, "n2", nil })
		go s.mover.Run(s.ctx)
		advance(time.Minute)
		if len(s.moved) > 0 {
			t.Fatalf("transfers = %v, want none while n2 is down", s.moved)
		}
		s.change(func() {
			s.reports["n2"] = &health.Report{Boot: 2, Incarnation: "i", Shards: map[uint16]health.ReplicaReport{1: {Term: 2}}}
		})
		advance(time.Minute)
		if want := []string{"1 n2/i"}; !slices.Equal(s.moved, want) {
			t.Errorf("transfers = %v, want %v", s.moved, want)
		}
	})
}
