package group

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
)

// errRejoin is wrapped by every error that bars a replica from voting. The replica must rejoin as a new one.
var errRejoin = fmt.Errorf("%w before it can vote again", store.ErrDamaged)

// Bootstrap writes a shard's initial Raft configuration. Every initial member must write the same one. It
// completes an interrupted earlier attempt.
func Bootstrap(o Options, servers []raft.Server) error {
	configuration := raft.Configuration{Servers: servers}
	hasState, err := raft.HasExistingState(o.Entries, o.Entries, o.Snapshots)
	if err != nil {
		return fmt.Errorf("cannot bootstrap shard %d: %w", o.Shard, err)
	}
	log := &guardedLogStore{shardLog: o.Entries, Mark: o.HighWaterMark, Snapshots: o.Snapshots, LastApplied: o.State.Applied, Uncache: o.Entries.Uncache,
		BeforeStore: func() error { return nil }, IsLeader: func() bool { return false }}
	last, _ := o.Entries.Tail()
	snapshotIndex, _ := o.Snapshots.LastIncluded()
	switch {
	case !hasState:
		err = raft.BootstrapCluster(raftConfig(o), log, o.Entries, o.Snapshots, nil, configuration)
	case last == 0 && snapshotIndex == 0:
		err = log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configuration)})
	}
	if err != nil {
		return fmt.Errorf("cannot bootstrap shard %d: %w", o.Shard, err)
	}
	return nil
}

// FixedConfiguration returns the servers of a shard whose Raft configuration has never changed.
func FixedConfiguration(o Options) ([]raft.Server, error) {
	if snapshots, err := o.Snapshots.List(); err == nil && len(snapshots) > 0 {
		return snapshots[0].Configuration.Servers, nil
	}
	var first raft.Log
	if err := o.Entries.GetLog(1, &first); err != nil {
		return nil, fmt.Errorf("cannot read the members of shard %d: %w", o.Shard, err)
	}
	return raft.DecodeConfiguration(first.Data).Servers, nil
}

// slowOpening is how long opening a replica may take before a warning is logged.
const slowOpening = 10 * time.Second

// logSlowOpening logs a warning unless done is called within slowOpening. Opening can be slow because Raft
// first reads all entries after the last snapshot.
func (g *Group) logSlowOpening() (done func()) {
	start := time.Now()
	snapshotIndex, _ := g.o.Snapshots.LastIncluded()
	last, _ := g.o.Entries.Tail()
	slow := time.AfterFunc(slowOpening, func() {
		g.o.Log.Warn("a replica is still reading its log and is unavailable until it finishes; leave the node running",
			"shard", g.o.Shard, "entries", last-min(snapshotIndex, last))
	})
	return func() {
		if !slow.Stop() {
			g.o.Log.Info("a replica has read its log", "shard", g.o.Shard, "took", time.Since(start).Round(time.Second).String())
		}
	}
}

// prepareStores makes the log, snapshots and state consistent before Raft opens them, and fails if the replica has
// lost data (PROTOCOL 2, 3, 6, 7). An empty replica is allowed only while the node is joining.
func (g *Group) prepareStores() (empty bool, err error) {
	if err := g.restoreReceived(); err != nil {
		return false, err
	}
	log := g.o.Entries
	snapshots := g.o.Snapshots
	snapshotIndex, snapshotTerm := snapshots.LastIncluded()
	last, lastTerm := log.Tail()
	empty = g.isEmpty()
	if empty && (g.o.IsJoining == nil || !g.o.IsJoining()) {
		return false, fmt.Errorf("the replica has neither a log nor a snapshot: %w", errRejoin)
	}
	stored := logPosition{Term: lastTerm, Index: last}.Max(logPosition{Term: snapshotTerm, Index: snapshotIndex})
	if highWater := highWaterPosition(g.o.HighWaterMark); stored.Compare(highWater) < 0 {
		return false, fmt.Errorf("the Raft log has lost entries: it ends at entry %d of term %d, although entry %d of term %d had been written to disk: %w",
			stored.Index, stored.Term, highWater.Index, highWater.Term, errRejoin)
	}
	// The state may be ahead of the log: a received snapshot can be newer than its metadata says.
	if applied, _ := g.o.State.Applied(); applied < snapshotIndex {
		return false, fmt.Errorf("the replica's data ends at log entry %d, but its snapshot was taken at entry %d: %w", applied, snapshotIndex, errRejoin)
	}
	return empty, g.dropDivergedLog(snapshotIndex, snapshotTerm)
}

// isEmpty reports whether the replica has neither a log nor a snapshot.
func (g *Group) isEmpty() bool {
	snapshotIndex, _ := g.o.Snapshots.LastIncluded()
	last, _ := g.o.Entries.Tail()
	return snapshotIndex == 0 && last == 0
}

// hasEntry reports whether the log contains the entry or the snapshot ends at it. If so, the replica also has
// all earlier entries.
func (g *Group) hasEntry(index, term uint64) bool {
	if snapshotIndex, snapshotTerm := g.o.Snapshots.LastIncluded(); snapshotIndex == index && snapshotTerm == term {
		return true
	}
	var at raft.Log
	return g.o.Entries.GetLog(index, &at) == nil && at.Term == term
}

// isSnapshotOutdated reports whether a snapshot at index and term must not be installed, because the replica
// already has its content and would lose later entries.
func (g *Group) isSnapshotOutdated(index, term uint64) bool {
	snapshotIndex, _ := g.o.Snapshots.LastIncluded()
	return index < snapshotIndex || g.hasEntry(index, term)
}

// mustRejectSnapshot reports whether a snapshot at index and term is outdated, or the disk is too full for one.
func (g *Group) mustRejectSnapshot(index, term uint64) bool {
	return g.lacksSpaceFor(maxUnchunkedBytes) || g.isSnapshotOutdated(index, term)
}

// restoreReceived restores a received snapshot that has not been restored yet, if there is one.
func (g *Group) restoreReceived() error {
	id, index, _, ok := g.o.Snapshots.PendingRestore()
	if !ok {
		if g.o.State.Restoring() {
			return fmt.Errorf("a restore from a snapshot was interrupted, and the snapshot is missing: %w", errRejoin)
		}
		return nil
	}
	_, r, err := g.o.Snapshots.Open(id)
	if err != nil {
		return wrapRestoreError(fmt.Errorf("cannot open the received snapshot: %w", err))
	}
	err = errors.Join(g.o.State.Restore(r), r.Close())
	g.fsm.NotifyRestored()
	if err == nil {
		err = g.o.Snapshots.MarkRestored(id)
	}
	if err != nil {
		return wrapRestoreError(fmt.Errorf("cannot restore the received snapshot (log entry %d): %w", index, err))
	}
	return nil
}

// dropDivergedLog deletes a log that does not continue from the snapshot, because its entry at the snapshot's
// index is missing or has another term. A log that starts immediately after the snapshot is kept.
func (g *Group) dropDivergedLog(snapshotIndex, snapshotTerm uint64) error {
	log := g.o.Entries
	first, err := log.FirstIndex()
	if err != nil || first == 0 || snapshotIndex == 0 || first == snapshotIndex+1 {
		return err
	}
	var at raft.Log
	err = log.GetLog(snapshotIndex, &at)
	if err == nil && at.Term == snapshotTerm {
		return nil
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	g.o.Log.Info("discarding a Raft log that is inconsistent with the snapshot", "shard", g.o.Shard, "label", snapshotIndex, "term", snapshotTerm)
	if err := g.o.HighWaterMark.Lower(snapshotTerm, snapshotIndex); err != nil {
		return fmt.Errorf("cannot discard a Raft log that is inconsistent with the snapshot: %w", err)
	}
	return log.Drop()
}
