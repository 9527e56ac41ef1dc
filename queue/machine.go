package queue

import (
	"fmt"
	"sync/atomic"

	"quorumta/cluster"
	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/skip"
	"quorumta/queue/state"
	"quorumta/queue/state/recent"
)

// shard folds the log of one shard into this node's replica. It implements cluster.Machine, whose
// methods the cluster calls for each committed entry and when the lead changes. Four more are
// optional for a machine: Skipped is called instead of Apply for an entry that operators have
// decided to pass over, Restored when a snapshot has replaced the state, Empty while the shard is
// being retired, and Close when this node has no replica any more.
type shard struct {
	q    *Queue
	id   uint16
	feed feed.Feed[state.Record]
	// recent are the newest rows of the state.
	recent recent.Rows
	// folder folds; it belongs to the goroutine that applies.
	folder state.Folder
	teller teller
	// timeline caches the timeline that the state holds. It is nil until it has been read.
	timeline atomic.Pointer[state.Timeline]
}

// Apply implements cluster.Machine.
func (s *shard) Apply(view cluster.View, batch cluster.Batch, e cluster.Entry) []cluster.Result {
	entry, err := event.Decode(e.Data)
	if err != nil {
		panic(fmt.Sprintf("queue: entry %d of shard %d cannot be decoded: %v; "+
			"another member may be running a newer version", e.Index, s.id, err))
	}
	rows := s.recent.Entry(e.Index, view, batch, s.q.shards.office(s.id) != nil)
	results := s.folder.Fold(rows, rows, e.Index, e.Term, entry)
	rows.End()
	records := s.publish(e.Term, entry.Groups, results)
	records = s.loadTimeline(view).Records(records)
	if s.q.o.Tell != nil && len(records) > 0 {
		s.notify(e.Term, records)
	}
	if s.q.o.Folded != nil && len(records) > 0 {
		s.q.o.Folded(s.id, e.Index, records)
	}
	return outcomes(results)
}

func outcomes(results []state.Result) []cluster.Result {
	out := make([]cluster.Result, len(results))
	for i, r := range results {
		out[i] = cluster.Result(r)
	}
	return out
}

// publish hands the events of the applied groups to those who follow the history. It removes the
// content from them, which is allowed because nobody else uses the groups any more.
func (s *shard) publish(term uint64, groups []event.Group, results []state.Result) []state.Record {
	records := make([]state.Record, 0, len(groups))
	for i, g := range groups {
		if results[i] != state.Applied {
			continue
		}
		for _, ev := range g.Events {
			s.updateTimeline(ev)
			s.q.notes.Fold(s.id, g.At, ev)
			if r, ok := record(g, term, ev); ok {
				records = append(records, r)
			}
		}
	}
	if len(records) > 0 {
		s.feed.Publish(records)
	}
	return records
}

// record makes the history's record of an event: under the id of the message that it is about,
// and without content. It reports false for events that no history has, as those about
// uploads.
func record(g event.Group, term uint64, ev event.Event) (state.Record, bool) {
	r := state.Record{ID: g.ID, At: g.At, Term: term, Event: ev}
	switch ev := ev.(type) {
	case *event.Accepted:
		ev.Content = nil
		if ev.ID != "" {
			r.ID = ev.ID
		}
	case *event.BodyPart, *event.Renewed, *event.Swept, *event.Pruned, *event.Discarded, *event.Abandoned, *event.Suspended:
		return r, false
	case *event.Noted:
		return r, ev.By != ""
	case *event.Unnoted:
		return r, ev.By != ""
	}
	return r, g.ID != ""
}

// Lead implements cluster.Machine.
func (s *shard) Lead(term uint64) {
	s.takeOver(term)
	s.q.shards.takeOffice(s, term)
}

// Unlead implements cluster.Machine.
func (s *shard) Unlead() { s.q.shards.leaveOffice(s.id) }

// Skipped folds an entry that must not be applied, because applying it panics:
// the messages that it names are held, its groups are refused. It is total
// over any bytes (PROTOCOL 22).
func (s *shard) Skipped(view cluster.View, batch cluster.Batch, e cluster.Entry) []cluster.Result {
	s.recent.Forget()
	held, results := skip.Entry(view, batch, s.id, e.Index, e.Term, e.Data)
	for _, g := range held {
		s.q.o.Log.Error("a log entry was skipped, so a message that it refers to has been put on hold", "id", g.ID, "shard", s.id, "entry", e.Index)
	}
	applied := make([]state.Result, len(held))
	for i := range applied {
		applied[i] = state.Applied
	}
	s.publish(e.Term, held, applied)
	return outcomes(results)
}

// Restored forgets what the state said that a snapshot has replaced.
func (s *shard) Restored() {
	s.timeline.Store(nil)
	s.recent.Forget()
	s.q.notes.Forget(s.id)
	s.feed.Skip()
	if x := s.q.shards.index; x != nil {
		x.Missed(s.id)
	}
}

// Empty reports whether nothing is left in the shard: no message, no upload and
// no history.
func (s *shard) Empty(view cluster.View) bool { return state.Empty(view) }

// Close says that this node has no replica of the shard any more. Unlead has
// been called before; those who follow are told.
func (s *shard) Close() {
	s.q.shards.drop(s)
	s.q.notes.Forget(s.id)
	s.feed.Close()
}
