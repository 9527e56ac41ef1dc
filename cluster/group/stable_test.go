package group

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

// fullStore fails its writes while full is set.
type fullStore struct {
	raft.StableStore
	full bool
}

func (s *fullStore) SetUint64([]byte, uint64) error {
	if s.full {
		return syscall.ENOSPC
	}
	return nil
}

func TestNoVoteFollowsAnUnsavedTerm(t *testing.T) {
	disk := &fullStore{full: true}
	var cause error
	s := &stableStore{StableStore: disk, disconnect: func(err error) { cause = err }}
	if err := s.SetUint64([]byte(termKey), 2); err != nil || !errors.Is(cause, syscall.ENOSPC) {
		t.Errorf("saving the term returned %v and disconnected with %v, want nil and ENOSPC", err, cause)
	}
	disk.full = false
	if err := s.SetUint64([]byte("LastVoteTerm"), 2); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("saving a vote returned %v, want ENOSPC", err)
	}
}

// With the leader gone, an election needs the replica that can no longer write its term.
func TestReplicaStopsIfItCannotSaveItsTerm(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		old := leader(t, all)
		time.Sleep(5 * time.Second)
		var followers []*testReplica
		for _, b := range all {
			if b != old {
				followers = append(followers, b)
			}
		}
		broken, healthy := followers[0], followers[1]
		if err := broken.store.Drop(1); err != nil { // makes every write fail
			t.Fatal(err)
		}
		old.end()
		wait(t, "the replica stops", func() bool { return broken.g.Status().StopReason != "" })
		if err := healthy.g.Barrier(context.Background()); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Barrier() on the remaining replica = %v, want ErrNotLeader", err)
		}
	})
}
