package group

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/cluster/store/snapshot"
	"quorumta/cluster/store/statedb"
)

// ErrDiverged means that the replica's entries contradict those of the others, as they do after disks have been
// rolled back (PROTOCOL 63). It may hold the only copy of some messages, so it must be neither resumed nor
// rebuilt.
var ErrDiverged = errors.New("the replica has diverged from the others")

// FSMOptions configures an FSM. Every field is required unless documented otherwise.
type FSMOptions struct {
	Shard uint16
	// Machine is nil for a witness, whose state records only the applied index.
	Machine   Applier
	State     *store.State
	Snapshots *snapshot.Store
	// Flush makes the state durable.
	Flush func() error
	// ShouldSkip reports whether the cluster has decided to skip the entry. Nil means never.
	ShouldSkip func(index uint64) bool
	// SavePoison saves an entry that panicked and returns its location. If it is nil, the entry is not saved.
	SavePoison func(shard uint16, index uint64, data []byte) (place string, err error)
	// AwaitDurable waits until the log is synced up to index, which Raft may report as committed earlier. An error
	// means that it never will be.
	AwaitDurable func(index uint64) error
	// BulkRef returns a reference to an entry's data if it is stored outside the log.
	BulkRef func(l *raft.Log) (statedb.Ref, bool)
	// OnApplied is called with the duration and size of each batch, and OnSkipped for each skipped entry.
	OnApplied func(elapsed time.Duration, entries int)
	OnSkipped func()
	Log       *slog.Logger
}

// FSM applies the committed entries of one shard. Raft calls its methods from one goroutine. Age, LatestConfiguration,
// Failed, Failures and ClearFailure are safe for concurrent use.
//
// The effects of a batch, the applied index and the running digest are stored atomically. An entry that panics stops
// the shard, not the node (PROTOCOL 22). A local snapshot holds only metadata, because the state itself is durable
// (PROTOCOL 2). Entries are applied by one goroutine, in log order.
type FSM struct {
	o   FSMOptions
	log *slog.Logger
	// Digests holds the replica's digests at recent checkpoints.
	Digests *checkpointDigests

	// fatal receives the error that stopped the FSM, such as a panic or a failed restore. Nothing is applied
	// afterward, and the group stops.
	fatal  chan error
	failed atomic.Bool

	epoch          time.Time    // the origin of since
	applyStartedAt atomic.Int64 // when the current entry began to be applied; 0 while idle

	// newestConfig is the newest committed configuration seen in a log entry.
	newestConfig atomic.Pointer[committedConfiguration]

	mu sync.Mutex // held while the applied index changes
}

var (
	_ raft.FSM         = (*FSM)(nil)
	_ raft.BatchingFSM = (*FSM)(nil)
)

// committedConfiguration is the Raft configuration in the log entry at Index.
type committedConfiguration struct {
	Index   uint64
	Servers []raft.Server
}

// positionedSink is a snapshot sink that exposes the index and term of its snapshot.
type positionedSink interface {
	LastIncluded() (index, term uint64)
}

// NewFSM returns the FSM for a shard.
func NewFSM(o FSMOptions) *FSM {
	return &FSM{
		o:       o,
		log:     o.Log.With("shard", o.Shard),
		Digests: newCheckpointDigests(),
		fatal:   make(chan error, 1),
		epoch:   time.Now(),
	}
}

// applyResponse is the response to the proposer of an applied entry.
type applyResponse struct {
	Results []Result
	Index   uint64
}

// Apply implements raft.FSM.
func (f *FSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. Each result is an applyResponse, or nil if the entry was not passed to the
// machine or the batch failed.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	if err := f.o.AwaitDurable(logs[len(logs)-1].Index); err != nil {
		f.fail(fmt.Errorf("cannot apply Raft log entries that have not been written to disk: %w", err))
		return responses
	}
	f.recordConfigurations(logs)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed.Load() {
		return responses
	}
	start := time.Now()
	f.beginEntry()
	defer f.applyStartedAt.Store(0)
	if err := f.applyLogs(logs, responses); err != nil {
		f.fail(err)
		clear(responses)
	}
	f.o.OnApplied(time.Since(start), len(logs))
	return responses
}

// beginEntry restarts the timer that ApplyAge reads.
func (f *FSM) beginEntry() { f.applyStartedAt.Store(max(int64(time.Since(f.epoch)), 1)) }

// ApplyAge returns how long the current entry has taken to apply so far, or 0 if the FSM is idle.
func (f *FSM) ApplyAge() time.Duration {
	since := f.applyStartedAt.Load()
	if since == 0 {
		return 0
	}
	return time.Since(f.epoch) - time.Duration(since)
}

// fail stops the shard, not the node (PROTOCOL 22).
func (f *FSM) fail(err error) {
	if f.failed.CompareAndSwap(false, true) {
		f.fatal <- err
	}
}

// applyLogs applies a batch as one update of the state. It commits early at each checkpoint, so that the
// digest is taken exactly there. A panic is returned as a *EntryPanicError.
func (f *FSM) applyLogs(logs []*raft.Log, responses []any) (err error) {
	u := f.o.State.Update()
	at := logs[0]
	defer func() {
		if p := recover(); p != nil {
			u.Discard()
			err = f.savePoison(at, p)
		}
	}()
	applied, term := f.o.State.Applied()
	chain := f.o.State.RunningDigest()
	pending := false
	for i, l := range logs {
		if l.Index <= applied && l.Term > term {
			u.Discard()
			return fmt.Errorf("%w: entry %d of term %d is new, but its data already reaches entry %d of term %d", ErrDiverged, l.Index, l.Term, applied, term)
		}
		if l.Index <= applied {
			continue // replayed; its effects are already in the state
		}
		if pending {
			f.beginEntry()
		}
		at = l
		applied = l.Index
		term = l.Term
		pending = true
		place, isCheckpoint := checkpointFromEntry(l)
		if f.o.Machine == nil {
			continue
		}
		switch {
		case isCheckpoint:
			f.commit(u, applied, term, chain)
			f.Digests.Record(place, applied, chain, func() checkpointView { return f.o.State.View() })
			u = f.o.State.Update()
			pending = false
		case l.Type == raft.LogCommand:
			ref, stored := f.o.BulkRef(l)
			u.SetEntryData(l.Data, ref)
			results := f.apply(u, Entry{Index: l.Index, Term: l.Term, Data: l.Data})
			sum := statedb.ChecksumOf(ref)
			if !stored {
				sum = xxhash.Sum64(l.Data)
			}
			chain = extendDigest(chain, l, sum, results)
			responses[i] = applyResponse{results, l.Index}
		}
	}
	if !pending {
		u.Discard()
		return nil
	}
	f.commit(u, applied, term, chain)
	return nil
}

// commit stores an update, and then lets the machine publish its effects.
func (f *FSM) commit(u *store.Update, applied, term uint64, chain [32]byte) {
	u.Commit(applied, term, chain)
	if f.o.Machine != nil {
		f.o.Machine.Publish()
	}
}

// extendDigest returns the running digest after an entry (PROTOCOL 23), the SHA-256 of:
//
//	+-----------------+-------+------+------+-------------------+---------+
//	| previous digest | index | term | type | XXH64 of the data | results |
//	| 32              | 8 BE  | 8 BE | 1    | 8 BE              | ...     |
//	+-----------------+-------+------+------+-------------------+---------+
//
// It detects accidental divergence, not forgery: a member that could craft a collision is trusted with all the
// mail anyway. A cryptographic hash of the data would dominate the cost.
func extendDigest(chain [32]byte, l *raft.Log, sum uint64, results []Result) [32]byte {
	var buf [128]byte // exceeded only by entries with many groups
	next := append(buf[:0], chain[:]...)
	next = binary.BigEndian.AppendUint64(next, l.Index)
	next = binary.BigEndian.AppendUint64(next, l.Term)
	next = append(next, byte(l.Type))
	next = binary.BigEndian.AppendUint64(next, sum)
	for _, r := range results {
		next = append(next, byte(r))
	}
	return sha256.Sum256(next)
}

// LatestConfiguration returns the newest committed configuration seen in a log entry since startup, or nil.
func (f *FSM) LatestConfiguration() *committedConfiguration { return f.newestConfig.Load() }

// recordConfigurations remembers the newest configuration among the committed entries.
func (f *FSM) recordConfigurations(logs []*raft.Log) {
	for _, l := range logs {
		if known := f.newestConfig.Load(); l.Type == raft.LogConfiguration && (known == nil || l.Index > known.Index) {
			f.newestConfig.Store(&committedConfiguration{l.Index, raft.DecodeConfiguration(l.Data).Servers})
		}
	}
}
