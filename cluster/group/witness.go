package group

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/transport"
)

const (
	// witnessTailBytes is how many bytes of log a witness retains even if every other replica has them.
	witnessTailBytes = 4 << 20
	// witnessPause is the pause between a witness's attempts to transfer leadership.
	witnessPause = 50 * time.Millisecond
	// witnessLeadWarnAfter is how long a witness may remain the leader before a warning is logged.
	witnessLeadWarnAfter = 10 * time.Second
)

// isWitness reports whether this replica is a witness, which votes and stores recent log entries but applies
// nothing (PROTOCOL 48).
func (g *Group) isWitness() bool { return g.o.Machine == nil }

// neverLeads reports whether this replica, if it is elected, hands over leadership without becoming active.
func (g *Group) neverLeads() bool {
	return g.isWitness() || (g.o.Restricted != nil && g.o.Restricted())
}

// avoidsLeadership reports whether this replica should lead only when no other can.
func (g *Group) avoidsLeadership() bool { return g.neverLeads() || g.o.Passive() }

// snapshotStores returns the replica's snapshot store and its chunked transfer implementation. A witness
// stores only snapshot metadata.
func (g *Group) snapshotStores() (snapshotStore, chunkStore) {
	if g.isWitness() {
		return metadataSnapshots{Store: g.o.Snapshots}, noChunks{}
	}
	return g.o.Snapshots, guardedChunks{g.chunks, g.lacksSpaceFor}
}

// witnessIsAhead reports whether this replica is a witness whose log extends beyond the given term and index.
// It may then be the only replica with those entries.
func (g *Group) witnessIsAhead(term, index uint64) bool {
	last, lastTerm := g.o.Entries.Tail()
	return g.neverLeads() && (lastTerm > term || (lastTerm == term && last > index))
}

// transferFromWitness offers leadership in turn to each voter that has received this witness's whole log, until
// the witness is no longer the leader in term. It does not wait for a commit, because the rest of a quorum may
// need a snapshot, which only the next leader can send.
func (r *replica) transferFromWitness(ctx context.Context, term uint64) {
	watchdog := transferWatchdog{time.Now()}
	for round := 0; r.isRaftLeader(term) && ctx.Err() == nil; round++ {
		if successors := r.upToDateVoters(term); len(successors) > 0 {
			to := successors[round%len(successors)]
			r.transfers.Begin(0) // a witness proposes nothing
			_, err := r.await(ctx, func() raft.Future { return r.raft.LeadershipTransferToServer(to, raft.ServerAddress(to)) })
			r.transfers.End()
			r.g.o.Log.Info("the witness is transferring leadership", "shard", r.g.o.Shard, "term", term, "to", to, "err", err)
			if watchdog.updateStuck(err, r.heartbeatTimeout()+2*transport.ExchangeTimeout) {
				r.requestReopen("a leadership transfer is stuck in Raft")
			}
		}
		select {
		case <-time.After(witnessPause):
		case <-ctx.Done():
		}
	}
}

// transferWatchdog detects that Raft keeps reporting a leadership transfer in progress, as it does after a
// transfer to a replica that has died (hashicorp/raft#696).
type transferWatchdog struct {
	lastUnblocked time.Time // when Raft last returned any other result
}

// updateStuck records the result of a transfer attempt, and reports whether Raft has returned only
// ErrLeadershipTransferInProgress for longer than timeout.
func (w *transferWatchdog) updateStuck(err error, timeout time.Duration) bool {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		w.lastUnblocked = time.Now()
	}
	return time.Since(w.lastUnblocked) > timeout
}

// upToDateVoters returns the other voters that have this leader's whole log and have responded within the
// heartbeat timeout, most recent first.
func (r *replica) upToDateVoters(term uint64) []raft.ServerID {
	last, _ := r.g.o.Entries.Tail()
	contacts := r.lease.Contacts(term)
	ids := slices.DeleteFunc(r.voters(), func(id raft.ServerID) bool {
		return id == r.g.o.Self || time.Since(contacts[id]) > r.heartbeatTimeout() || !r.lease.Progress.AnyAcknowledged(term, last, []raft.ServerID{id})
	})
	slices.SortFunc(ids, func(a, b raft.ServerID) int { return contacts[b].Compare(contacts[a]) })
	return ids
}

// witnessLog is a witness's log store. Raft reads the entry before those that it sends, only for its term, and
// demands a snapshot if that entry is missing. A witness has no snapshot to send, and its log may start
// directly after one that it received, so it supplies that term itself.
type witnessLog struct {
	*guardedLogStore
	g *Group
}

// logStore returns the log store to give to Raft.
func (g *Group) logStore(j *guardedLogStore) raft.LogStore {
	if g.isWitness() {
		return witnessLog{j, g}
	}
	return j
}

// GetLog implements raft.LogStore.
func (l witnessLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.guardedLogStore.GetLog(index, entry)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if before, ok := l.g.entryBeforeLog(); ok && before.Index == index {
		*entry = raft.Log{Index: index, Term: before.Term, Type: raft.LogNoop}
		return nil
	}
	return err
}

// entryBeforeLog returns the position of the entry before the log's first, if it is known. Raft never sends that
// entry, because it first looks for the one before it. Entry 1 has no predecessor, and is therefore excluded.
func (g *Group) entryBeforeLog() (before logPosition, ok bool) {
	first, _ := g.o.Entries.FirstIndex()
	snapshotIndex, term := g.o.Snapshots.LastIncluded()
	switch {
	case first <= 2:
		return before, false
	case first == snapshotIndex+1:
		return logPosition{Term: term, Index: snapshotIndex}, true
	}
	term, ok = g.history.TermBefore(first)
	return logPosition{Term: term, Index: first - 1}, ok
}

// witnessFirstNeeded returns the first entry that a witness must retain: the lowest applied index of the other
// replicas, limited by TrailingBytes, or by witnessTailBytes if disk space is low. A replica that has not reported
// since startup is assumed to have nothing.
func (g *Group) witnessFirstNeeded(replicas []raft.Server) uint64 {
	last, _ := g.o.Entries.Tail()
	from := last + 1 - min(g.o.Entries.EntriesWithin(witnessTailBytes), last)
	for _, s := range replicas {
		if s.ID != g.o.Self {
			applied, _ := g.o.PeerApplied(s.ID)
			from = min(from, applied) // the leader checks the next entry against this one
		}
	}
	bound := g.o.TrailingBytes
	if g.o.LowOnDisk != nil && g.o.LowOnDisk() {
		bound = min(bound, witnessTailBytes)
	}
	return max(from, last+1-min(g.o.Entries.EntriesWithin(bound), last))
}

// trailingEntries returns how many entries Raft retains before a snapshot. For a witness it returns 1, because
// the log store decides what to retain at the time of compaction.
func (g *Group) trailingEntries() uint64 {
	if g.isWitness() {
		return 1
	}
	return g.o.Entries.EntriesWithin(g.o.TrailingBytes)
}

// strandedVoters returns the voters that need entries from before this witness's log. If all other
// replicas fail, these still hold mail but cannot become the leader.
func (r *replica) strandedVoters() (ids []raft.ServerID) {
	if !r.g.isWitness() {
		return nil
	}
	first, _ := r.g.o.Entries.FirstIndex()
	if first <= max(r.g.appliedByAll.Load(), 1) {
		return nil
	}
	for _, id := range r.voters() {
		applied, known := r.g.o.PeerApplied(id)
		if id == r.g.o.Self || !known || applied >= first {
			continue
		}
		// A replica that has the entry just before the log needs only that entry's term.
		if max(applied, r.g.appliedByAll.Load()) == first-1 {
			if _, ok := r.g.entryBeforeLog(); ok {
				continue
			}
		}
		ids = append(ids, id)
	}
	return ids
}

// witnessWarnings records which warnings a witness has logged, so that they are not repeated.
type witnessWarnings struct {
	stranded []raft.ServerID
	since    time.Time // when the witness became the leader; zero while it is not
	stuck    bool
}

// watchWitness warns when a witness has discarded entries that a replica needs, or cannot hand over
// leadership. It also updates the metrics for both conditions.
func (r *replica) watchWitness() {
	if !r.g.isWitness() {
		return
	}
	t := &r.g.warnings
	log := r.g.o.Log.With("shard", r.g.o.Shard)
	stranded := r.strandedVoters()
	r.g.metrics.stranded.Record(context.Background(), int64(len(stranded)), r.g.metrics.shard)
	if len(stranded) > 0 && !slices.Equal(stranded, t.stranded) {
		log.Warn("this witness lacks entries that some replicas are missing, because they exceed cluster.log_keep or because it never received them; restart the nodes of those replicas while an up-to-date replica is running", "lacking", stranded)
	}
	t.stranded = stranded
	r.g.metrics.witnessLeading.Record(context.Background(), boolToInt(r.raft.State() == raft.Leader), r.g.metrics.shard)
	switch {
	case r.raft.State() != raft.Leader:
		t.since = time.Time{}
		t.stuck = false
	case t.since.IsZero():
		t.since = time.Now()
	case !t.stuck && time.Since(t.since) > witnessLeadWarnAfter:
		t.stuck = true
		log.Warn("this witness has the newest log, and no replica can take over as leader; bring back an up-to-date replica", "lacking", stranded)
	}
}

// witnessRetention returns the function that gives the log store the first entry to retain, or nil if this
// replica is not a witness.
func (g *Group) witnessRetention(started *atomic.Pointer[raft.Raft]) func() uint64 {
	if !g.isWitness() {
		return nil
	}
	return func() uint64 {
		now := started.Load()
		if now == nil {
			return 0 // retain everything until the other replicas are known
		}
		return g.witnessFirstNeeded(now.GetConfiguration().Configuration().Servers)
	}
}

// snapshotSender returns the hook that the transport calls before it sends a snapshot.
func (g *Group) snapshotSender(a *snapshotAgent) func(raft.ServerID, *raft.InstallSnapshotRequest, io.Reader) (io.Reader, error) {
	if g.isWitness() {
		return refuseSnapshotSend
	}
	return a.PrepareSend
}
