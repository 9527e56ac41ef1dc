package node

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// deferOne queues a message that the smarthost defers, and returns its ID.
func (s *deviceSim) deferOne(subject string) (id mail.MessageID) {
	s.locked(func() { s.defers = true })
	s.must(s.send("n1", subject, 1, "slow"))
	time.Sleep(2 * time.Second)
	var mu sync.Mutex
	s.must(s.nodes["n1"].queue.EachSelected(s.t.Context(), query.Selection{}, func(_ uint16, page []*state.Message) error {
		mu.Lock()
		defer mu.Unlock()
		for _, m := range page {
			id = m.Accepted.ID
		}
		return nil
	}))
	return id
}

// Like the other queue commands, a bounce succeeds on any node and at any moment of a leadership transfer.
func TestBounceWaitsForLeadershipTransfer(t *testing.T) {
	testenv.SkipIfShort(t, "simulates whole nodes")
	t.Parallel()
	simulateDevices(t, func(s *deviceSim) {
		for step := range 10 {
			for _, name := range deviceNodes {
				subject := fmt.Sprint(name, "-", step)
				id := s.deferOne(subject)
				n := s.nodes[name]
				leader := slices.Index(deviceNodes, n.cluster.Leader(id.Shard()))
				var transfer sync.WaitGroup
				transfer.Go(func() {
					if err := s.nodes[deviceNodes[leader]].cluster.Transfer(s.t.Context(), id.Shard(), deviceNodes[(leader+1)%3]); err != nil {
						s.t.Errorf("%s: transfer: %v", subject, err)
					}
				})
				time.Sleep(time.Duration(step) * deviceLatency)
				err := n.bouncer.bounce(s.t.Context(), id, nil, "root", "")
				transfer.Wait()
				s.must(err)
				s.await("one DSN for "+subject, func() bool { return s.receivers(subject) == "ups" })
				time.Sleep(time.Second)
			}
		}
	})
}

func TestBounceFailsWithoutQuorum(t *testing.T) {
	testenv.SkipIfShort(t, "simulates whole nodes")
	t.Parallel()
	simulateDevices(t, func(s *deviceSim) {
		id := s.deferOne("stuck")
		s.loseQuorum()
		start := time.Now()
		err := s.nodes["n1"].bouncer.bounce(s.t.Context(), id, nil, "root", "")
		if took := time.Since(start); !errors.Is(err, intake.ErrUnavailable) || took > 10*time.Second {
			s.t.Errorf("bounce() = %v after %v, want %v within 10 s", err, took, intake.ErrUnavailable)
		}
	})
}
