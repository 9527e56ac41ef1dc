package queue

import (
	"fmt"
	"slices"
	"sync/atomic"

	"quorumta/cluster/group"
	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/kv"
	"quorumta/queue/state"
	"quorumta/queue/state/rowcache"
)

// shard applies the log of one shard to this node's replica. It implements cluster.Machine, which the cluster
// calls for each committed entry and on leadership changes. It also has the optional methods Skipped,
// Restored, Empty, Checksum and Close.
type shard struct {
	q    *Queue
	id   uint16
	feed feed.Feed[state.Record]
	// rowCache caches the most recently written rows of the state.
	rowCache rowcache.Cache
	// applier is owned by the goroutine that applies the log.
	applier  state.Applier
	notifier notifier
	// timeline caches the timeline that the state holds. It is nil until it has been read.
	timeline atomic.Pointer[state.Timeline]
	imports  importHints
	changes  changeLog
	// oldest caches the result of oldestAcceptance.
	oldest atomic.Pointer[oldestMessage]
	// unencrypted serves CountKeys.
	unencrypted unencryptedCount
}

// Apply applies a committed log entry to the state and notifies subscribers. It implements cluster.Machine.
func (s *shard) Apply(view group.View, batch group.Batch, e group.Entry) []group.Result {
	entry, err := event.Decode(e.Data)
	if err != nil {
		panic(fmt.Sprintf("queue: entry %d of shard %d cannot be decoded: %v; "+
			"another member may be running a newer version", e.Index, s.id, err))
	}
	rows := s.rowCache.BeginEntry(e.Index, view, batch, false) // the store already holds recent content, without a copy
	results := s.applier.Apply(rows, rows, e.Index, e.Term, entry)
	rows.End()
	s.changes.record(s.id, e.Index, entry.Groups)
	records := s.publish(e, entry.Groups, results)
	timeline := s.loadTimeline(view)
	records = timeline.ConvertRecords(records)
	if s.q.o.OnLeaderRecords != nil && len(records) > 0 {
		s.notify(e.Term, records)
	}
	if s.q.o.OnApplied != nil && len(records) > 0 {
		changes := slices.Clone(s.applier.Changes())
		for i := range changes {
			changes[i].At = timeline.ToWall(changes[i].At)
		}
		s.q.o.OnApplied(s.id, e.Index, records, changes)
	}
	return clusterResults(results)
}

// clusterResults converts state results to the type that package cluster expects.
func clusterResults(results []state.Result) []group.Result {
	out := make([]group.Result, len(results))
	for i, r := range results {
		out[i] = group.Result(r)
	}
	return out
}

// publish passes the events of the applied groups to the timeline cache, the shared key-value store and the
// history feed, and returns their history records. It strips the content from the events, which is safe
// because the groups are not used afterward.
func (s *shard) publish(e group.Entry, groups []event.Group, results []state.Result) []state.Record {
	var changes []kv.Change
	records := make([]state.Record, 0, len(groups))
	for i, g := range groups {
		if results[i] != state.Applied {
			continue
		}
		if s.q.o.OnReleased != nil && releasesMail(g) {
			s.q.o.OnReleased()
		}
		for _, ev := range g.Events {
			s.updateTimeline(ev)
			if state.IsImportHold(ev) {
				s.imports.hasImported.Store(true)
			}
			changes = kv.AppendChange(changes, g.At, ev)
			if r, ok := historyRecord(g, e.Term, ev); ok {
				records = append(records, r)
			}
		}
	}
	s.q.kv.Apply(s.id, e.Index, changes)
	if len(records) > 0 {
		s.feed.Publish(records)
	}
	return records
}

// historyRecord returns the history record for an event, with the ID of the message that it concerns and
// without content. It returns false for events that are not part of any history, such as those about uploads.
func historyRecord(g event.Group, term uint64, ev event.Event) (state.Record, bool) {
	r := state.Record{ID: g.ID, At: g.At, Term: term, Event: ev}
	switch ev := ev.(type) {
	case *event.Accepted:
		ev.Content = nil
		if ev.ID != "" {
			r.ID = ev.ID
		}
	case *event.BodyPart, *event.Renewed, *event.Swept, *event.Pruned, *event.Discarded, *event.Abandoned, *event.Suspended, *event.Audited:
		return r, false
	case *event.BounceCompleted, *event.TotalsCopied, *event.TotalsArchived, *event.EntriesFenced:
		return r, false
	case *event.Dismissed:
		return r, ev.Recorded
	case *event.Resent:
		r.ID = ev.OriginalID
	case *event.EntrySet:
		return r, ev.By != ""
	case *event.EntryDeleted:
		return r, ev.By != ""
	}
	return r, g.ID != ""
}

// LeadershipAcquired makes this node the shard's active leader for the term. It implements cluster.Machine.
func (s *shard) LeadershipAcquired(term uint64) {
	s.sendOrphanedNotifications(term)
	s.q.shards.startLeading(s, term)
}

// LeadershipLost ends this node's leadership of the shard. It implements cluster.Machine.
func (s *shard) LeadershipLost() { s.q.shards.stopLeading(s.id) }

// Publish implements cluster.Machine. It does nothing, because Apply publishes the records.
func (s *shard) Publish() {}

// Skipped is called instead of Apply for an entry that operators have chosen to skip because applying it
// panics. It holds the messages that the entry names and rejects its groups. It accepts arbitrary bytes
// (PROTOCOL 22).
func (s *shard) Skipped(view group.View, batch group.Batch, e group.Entry) []group.Result {
	s.rowCache.Clear()
	s.changes.reset()
	held, results := SkipPoisonEntry(view, batch, s.id, e.Index, e.Term, e.Data)
	for _, g := range held {
		s.q.o.Log.Error("a log entry was skipped, so a message that it refers to has been put on hold", "id", g.ID, "shard", s.id, "entry", e.Index)
	}
	applied := make([]state.Result, len(held))
	for i := range applied {
		applied[i] = state.Applied
	}
	s.publish(e, held, applied)
	return clusterResults(results)
}

// Restored drops all cached state after a snapshot has replaced the replica.
func (s *shard) Restored() {
	s.timeline.Store(nil)
	s.changes.reset()
	s.imports.scanned.Store(false)
	s.rowCache.Clear()
	s.q.kv.Invalidate(s.id)
	s.feed.MarkOverrun()
	if x := s.q.shards.index; x != nil {
		x.MarkRecordsMissed(s.id)
	}
}

// Empty reports whether the shard has no messages, uploads or history left. It is called while the shard is
// being retired.
func (s *shard) Empty(view group.View) bool { return state.IsEmpty(view) }

// Checksum returns the checksum of the shard's shared key-value entries. It implements cluster.Machine.
func (s *shard) Checksum() uint64 { return s.q.kv.Checksum(s.id) }

// Close is called, after LeadershipLost, when this node no longer has a replica of the shard. It closes the history
// feed.
func (s *shard) Close() {
	s.q.shards.drop(s)
	s.q.kv.Invalidate(s.id)
	s.feed.Close()
}
