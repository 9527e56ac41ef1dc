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
	has, err := raft.HasExistingState(o.Entries, o.Entries, o.Snapshots)
	if err != nil {
		return fmt.Errorf("cannot bootstrap shard %d: %w", o.Shard, err)
	}
	log := &guardedLogStore{shardLog: o.Entries, Mark: o.Mark, Snaps: o.Snapshots, Folded: o.State.Applied, Uncache: o.Entries.Uncache,
		Begin: func() error { return nil }, Leads: func() bool { return false }}
	last, _ := o.Entries.Tail()
	label, _ := o.Snapshots.Label()
	switch {
	case !has:
		err = raft.BootstrapCluster(raftConfig(o), log, o.Entries, o.Snapshots, nil, configuration)
	case last == 0 && label == 0:
		err = log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configuration)})
	}
	if err != nil {
		return fmt.Errorf("cannot bootstrap shard %d: %w", o.Shard, err)
	}
	return nil
}

// slowOpening is how long opening a replica may take before a warning is logged.
const slowOpening = 10 * time.Second

// logSlowOpening logs a warning unless done is called within slowOpening. Opening can be slow because Raft
// first reads all entries after the last snapshot.
func (g *Group) logSlowOpening() (done func()) {
	start := time.Now()
	label, _ := g.o.Snapshots.Label()
	last, _ := g.o.Entries.Tail()
	slow := time.AfterFunc(slowOpening, func() {
		g.o.Log.Warn("a replica is still reading its log and is unavailable until it finishes; leave the node running",
			"shard", g.o.Shard, "entries", last-min(label, last))
	})
	return func() {
		if !slow.Stop() {
			g.o.Log.Info("a replica has read its log", "shard", g.o.Shard, "took", time.Since(start).Round(time.Second).String())
		}
	}
}

// prepare makes the log, snapshots and state consistent before Raft opens them, and fails if the replica has
// lost data (PROTOCOL 2, 3, 6, 7). An empty replica is allowed only while the node is joining.
func (g *Group) prepare() (empty bool, err error) {
	if err := g.restoreReceived(); err != nil {
		return false, err
	}
	log := g.o.Entries
	snaps := g.o.Snapshots
	label, labelTerm := snaps.Label()
	last, lastTerm := log.Tail()
	empty = g.isEmpty()
	if empty && (g.o.Joining == nil || !g.o.Joining()) {
		return false, fmt.Errorf("the replica has neither a log nor a snapshot: %w", errRejoin)
	}
	have := logPosition{Term: lastTerm, Index: last}.Later(logPosition{Term: labelTerm, Index: label})
	if highWater := highWaterPosition(g.o.Mark); have.Compare(highWater) < 0 {
		return false, fmt.Errorf("the Raft log has lost entries: it ends at entry %d of term %d, although entry %d of term %d had been written to disk: %w",
			have.Index, have.Term, highWater.Index, highWater.Term, errRejoin)
	}
	// The state may be ahead of the log: a received snapshot can be newer than its metadata says.
	if applied, _ := g.o.State.Applied(); applied < label {
		return false, fmt.Errorf("the replica's data ends at log entry %d, but its snapshot was taken at entry %d: %w", applied, label, errRejoin)
	}
	return empty, g.dropDivergedLog(label, labelTerm)
}

// isEmpty reports whether the replica has neither a log nor a snapshot.
func (g *Group) isEmpty() bool {
	label, _ := g.o.Snapshots.Label()
	last, _ := g.o.Entries.Tail()
	return label == 0 && last == 0
}

// hasEntry reports whether the log contains the entry or the snapshot ends at it. If so, the replica also has
// all earlier entries.
func (g *Group) hasEntry(index, term uint64) bool {
	if label, labelTerm := g.o.Snapshots.Label(); label == index && labelTerm == term {
		return true
	}
	var at raft.Log
	return g.o.Entries.GetLog(index, &at) == nil && at.Term == term
}

// isSnapshotOutdated reports whether a snapshot at index and term must not be installed, because the replica
// already has its content and would lose later entries.
func (g *Group) isSnapshotOutdated(index, term uint64) bool {
	label, _ := g.o.Snapshots.Label()
	return index < label || g.hasEntry(index, term)
}

// mustRejectSnapshot reports whether a snapshot at index and term is outdated, or the disk is too full for one.
func (g *Group) mustRejectSnapshot(index, term uint64) bool {
	return g.lacksSpaceFor(maxUnchunkedBytes) || g.isSnapshotOutdated(index, term)
}

// restoreReceived restores a received snapshot that has not been restored yet, if there is one.
func (g *Group) restoreReceived() error {
	id, index, _, ok := g.o.Snapshots.Received()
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
	g.fsm.Replaced()
	if err == nil {
		err = g.o.Snapshots.Restored(id)
	}
	if err != nil {
		return wrapRestoreError(fmt.Errorf("cannot restore the received snapshot (log entry %d): %w", index, err))
	}
	return nil
}

// dropDivergedLog deletes a log that does not continue from the snapshot, because its entry at the snapshot's
// index is missing or has another term. A log that starts immediately after the snapshot is kept.
func (g *Group) dropDivergedLog(label, term uint64) error {
	log := g.o.Entries
	first, err := log.FirstIndex()
	if err != nil || first == 0 || label == 0 || first == label+1 {
		return err
	}
	var at raft.Log
	err = log.GetLog(label, &at)
	if err == nil && at.Term == term {
		return nil
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	g.o.Log.Info("discarding a Raft log that is inconsistent with the snapshot", "shard", g.o.Shard, "label", label, "term", term)
	if err := g.o.Mark.Lower(term, label); err != nil {
		return fmt.Errorf("cannot discard a Raft log that is inconsistent with the snapshot: %w", err)
	}
	return log.Drop()
}
