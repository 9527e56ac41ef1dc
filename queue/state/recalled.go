package state

import (
	"maps"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/event/codec"
)

// applyRecalledDoubt records which recipients may get a duplicate, because a message completed although its
// client received a temporary failure and will resubmit it. It returns Stale if a resubmission has already
// been deduplicated.
func (f *applier) applyRecalledDoubt(id mail.MessageID, e *event.Doubted, at time.Time) Result {
	day, closed, ok := f.findClosedHistory(id)
	if !ok {
		return Unknown
	}
	history := make([]event.Event, len(closed.rows))
	for i, row := range closed.rows {
		history[i] = decodeRow([]byte(id), row, describeRecord).Event
	}
	a, born := history[0].(*event.Accepted)
	if !born || f.wasAcknowledged(id, a) || slices.ContainsFunc(history, isRecalledDoubt) {
		return Stale
	}
	if e.Recipients = reachedRecipients(history); len(e.Recipients) == 0 {
		return Stale
	}
	closed.rows = append(closed.rows, f.encodeRecord(at, e))
	f.w.Set(f.key.Closed(day, id), codec.Put(&f.out, closed, describeRecords))
	return Applied
}

// isRecalledDoubt reports whether e is a Doubted event with Recalled set.
func isRecalledDoubt(e event.Event) bool {
	d, ok := e.(*event.Doubted)
	return ok && d.Recalled
}

// wasAcknowledged reports whether a resubmission of the message was answered with its ID.
func (f *applier) wasAcknowledged(id mail.MessageID, a *event.Accepted) bool {
	s, _, ok := f.shard.dedupTable(a).find(f.r, &f.key, a.Key)
	return ok && s.id == id && s.acknowledged
}

// reachedRecipients returns the sorted recipients who may have received a message: those that were delivered
// or in doubt, or have an attempt without an outcome.
func reachedRecipients(history []event.Event) []uint32 {
	const flying, has = 1, 2
	fate := map[uint32]int{}
	land := func(list []uint32) {
		for _, n := range list {
			if fate[n] == flying {
				delete(fate, n)
			}
		}
	}
	for _, e := range history {
		switch e := e.(type) {
		case *event.Claimed:
			for _, n := range e.Recipients {
				fate[n] = max(fate[n], flying)
			}
		case *event.Doubted:
			for _, n := range e.Recipients {
				fate[n] = has
			}
		case *event.Delivered:
			for _, n := range e.Recipients {
				fate[n] = has
			}
		case *event.Returned:
			land(e.Recipients)
		case *event.Deferred:
			land(e.Recipients)
		case *event.Failed:
			land(e.Recipients)
		case *event.Expired:
			land(e.Recipients)
		}
	}
	return slices.Sorted(maps.Keys(fate))
}
