package group

import (
	"bytes"
	"context"
	"encoding/hex"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// A checkpoint is stored in an entry's Extensions, which the machine never sees:
	//
	//	'm' or 'M'  1 byte; 'M' requests a digest of the complete state
	//	id          16 random bytes
	shallowCheckpointKind = 'm'
	deepCheckpointKind    = 'M'
	checkpointLength      = 17

	// The last maxCheckpoints checkpoints are remembered. At most one view is pinned, for at most checkpointViewTTL.
	maxCheckpoints    = 8
	checkpointViewTTL = 15 * time.Second // short, because a replayed checkpoint is never asked for, and a view delays reclaiming
)

// Digest is a replica's running digest immediately after the entry Applied. For a deep checkpoint it also has
// the digest of the complete state.
type Digest struct {
	Applied uint64
	Chain   string // hex
	SHA256  string // hex, or ""
}

// checkpointView is a consistent view of a state.
type checkpointView interface {
	// SHA256 returns the digest of the replicated part of the state.
	SHA256() [32]byte
	// Close releases the view.
	Close()
}

// checkpointFromEntry returns the checkpoint that a log entry carries, if any.
func checkpointFromEntry(l *raft.Log) (checkpoint []byte, ok bool) {
	if l.Type != raft.LogCommand || len(l.Extensions) != checkpointLength {
		return nil, false
	}
	return l.Extensions, true
}

// newCheckpointEntry returns a checkpoint entry to propose. Its Extensions identify the checkpoint.
func newCheckpointEntry(id [16]byte, deep bool) raft.Log {
	kind := byte(shallowCheckpointKind)
	if deep {
		kind = deepCheckpointKind
	}
	return raft.Log{Extensions: append([]byte{kind}, id[:]...)}
}

// checkpointDigests remembers a replica's digests at its most recent checkpoints. It is safe for concurrent use.
//
// A checkpoint is a log entry at which all replicas of a shard record a digest, so that they can be compared at the
// same position.
type checkpointDigests struct {
	mu      sync.Mutex // guards the rest
	records []*checkpointRecord
	changed chan struct{} // closed and replaced when a checkpoint is recorded
}

// checkpointRecord is the replica's state at one checkpoint.
type checkpointRecord struct {
	checkpoint []byte
	digest     Digest
	view       checkpointView // nil if the checkpoint is shallow, or the view was closed or handed out
	expire     *time.Timer
}

// newCheckpointDigests returns an empty checkpointDigests.
func newCheckpointDigests() *checkpointDigests {
	return &checkpointDigests{changed: make(chan struct{})}
}

// Record records the applied index and running digest at a checkpoint. For a deep checkpoint it also calls open
// to pin a view. It must be called between two updates of the state.
func (ds *checkpointDigests) Record(checkpoint []byte, index uint64, chain [32]byte, open func() checkpointView) {
	n := &checkpointRecord{checkpoint: bytes.Clone(checkpoint), digest: Digest{Applied: index, Chain: hex.EncodeToString(chain[:])}}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if checkpoint[0] == deepCheckpointKind {
		for _, old := range ds.records {
			old.dropView()
		}
		n.view = open()
		n.expire = time.AfterFunc(checkpointViewTTL, func() {
			ds.mu.Lock()
			defer ds.mu.Unlock()
			n.dropView()
		})
	}
	if len(ds.records) == maxCheckpoints {
		ds.records[0].dropView()
		ds.records = ds.records[1:]
	}
	ds.records = append(ds.records, n)
	close(ds.changed)
	ds.changed = make(chan struct{})
}

// dropView closes the pinned view, if any. The caller must hold checkpointDigests.mu.
func (r *checkpointRecord) dropView() {
	if r.view != nil {
		r.expire.Stop()
		r.view.Close()
		r.view = nil
	}
}

// Clear forgets all checkpoints and closes their views.
func (ds *checkpointDigests) Clear() {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, n := range ds.records {
		n.dropView()
	}
	ds.records = nil
}

// Wait blocks until the replica has applied the checkpoint, and returns its digest there.
func (ds *checkpointDigests) Wait(ctx context.Context, checkpoint []byte) (Digest, error) {
	for {
		ds.mu.Lock()
		d, view, ok := ds.takeLocked(checkpoint)
		changed := ds.changed
		ds.mu.Unlock()
		if ok {
			if view != nil {
				sum := view.SHA256()
				view.Close()
				d.SHA256 = hex.EncodeToString(sum[:])
			}
			return d, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Digest{}, ctx.Err()
		}
	}
}

// takeLocked looks up a checkpoint, and passes ownership of its view, if any, to the caller.
func (ds *checkpointDigests) takeLocked(checkpoint []byte) (Digest, checkpointView, bool) {
	for _, n := range ds.records {
		if bytes.Equal(n.checkpoint, checkpoint) {
			view := n.view
			if view != nil {
				n.expire.Stop()
				n.view = nil
			}
			return n.digest, view, true
		}
	}
	return Digest{}, nil, false
}
