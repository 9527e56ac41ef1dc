package group

import (
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// termKey is the key under which Raft stores its current term.
const termKey = "CurrentTerm"

// stableStore keeps Raft from panicking when it cannot save its term, so that the node exits with the disk's
// error instead of a stack trace. Raft is told that the write succeeded, but only after the replica has been
// disconnected. No other node therefore hears from it in the unsaved term, and it cannot vote for itself.
type stableStore struct {
	raft.StableStore
	// disconnect closes all of the replica's connections before it returns, and schedules its shutdown.
	disconnect func(error)
	failure    atomic.Pointer[error]
}

// newStableStore returns the stable store of a replica with the given connections.
func (g *Group) newStableStore(connections io.Closer) *stableStore {
	return &stableStore{StableStore: g.o.Entries, disconnect: func(err error) {
		_ = connections.Close()
		g.Stop(err)
	}}
}

// SetUint64 implements raft.StableStore. Raft also uses it for the first step of saving a vote.
// If the term cannot be saved, it disconnects the replica and returns nil, because Raft would panic. Later
// votes fail with that error.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	isTerm := string(key) == termKey
	if failure := s.failure.Load(); failure != nil && !isTerm {
		return *failure
	}
	err := s.StableStore.SetUint64(key, value)
	if err == nil || !isTerm {
		return err
	}
	s.failure.Store(&err)
	s.disconnect(err)
	return nil
}
