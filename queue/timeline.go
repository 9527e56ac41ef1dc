package queue

import (
	"math"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// wallClockView is a view of a shard through which times are read as wall-clock time (PROTOCOL 20).
type wallClockView struct {
	state.Reader
	timeline     state.Timeline
	appliedIndex uint64
	// changes is nil if the replica has just closed.
	changes *changeLog
}

var _ state.VersionedReader = wallClockView{}

// AppliedIndex returns the index of the last entry that the view reflects.
func (v wallClockView) AppliedIndex() uint64 { return v.appliedIndex }

// LastChange returns an index after which no entry has changed the messages of a period.
func (v wallClockView) LastChange(p state.Period) uint64 {
	if v.changes == nil {
		return math.MaxUint64
	}
	return v.changes.lastChange(p)
}

// Timeline returns the shard's timeline, for state.TimelineOf.
func (v wallClockView) Timeline() state.Timeline { return v.timeline }

// timeline returns the timeline of a shard, or the identity if this node has no replica of it.
func (ss *shards) timeline(shard uint16) state.Timeline {
	ss.mu.Lock()
	s := ss.byID[shard]
	o := ss.leaders[shard]
	ss.mu.Unlock()
	if o != nil {
		if t := o.Timeline(); t != nil {
			return *t
		}
	}
	if s == nil {
		return state.Timeline{}
	}
	if t := s.timeline.Load(); t != nil {
		return *t
	}
	v, done, err := ss.q.node.View(shard)
	if err != nil {
		return state.Timeline{}
	}
	defer done()
	return s.loadTimeline(v)
}

// loadTimeline returns the cached timeline, which it reads from r on first use.
func (s *shard) loadTimeline(r state.Reader) state.Timeline {
	if t := s.timeline.Load(); t != nil {
		return *t
	}
	entry, _ := state.LoadEntry(r, state.TimelineKey(s.id))
	t := state.ParseTimeline(entry.Value)
	s.timeline.CompareAndSwap(nil, &t)
	return t
}

// updateTimeline keeps the cached timeline current. It is called for every applied event.
func (s *shard) updateTimeline(e event.Event) {
	switch e := e.(type) {
	case *event.EntrySet:
		if e.Key == state.TimelineKey(s.id) {
			t := state.ParseTimeline(e.Value)
			s.timeline.Store(&t)
		}
	case *event.EntryDeleted:
		if e.Key == state.TimelineKey(s.id) {
			s.timeline.Store(&state.Timeline{})
		}
	}
}

// recentSkew returns the largest amount by which the timestamps of the led shards are ahead. It
// ignores errors that were detected more than a day ago: catching up needs no operator, and can
// take much longer than an alert should last.
func (q *Queue) recentSkew(leaders []*leader.Leader, now time.Time) (skew time.Duration) {
	for _, o := range leaders {
		timeline := q.shards.timeline(o.Shard())
		if at, _ := timeline.LastCorrection(); now.Sub(at) < 24*time.Hour {
			skew = max(skew, timeline.ToStamp(now).Sub(now))
		}
	}
	return skew
}
