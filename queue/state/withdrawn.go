package state

import (
	"maps"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
)

// applyWithdrawnInDoubt records which recipients may get a duplicate, because a message completed although its
// client received a temporary failure and will resubmit it. It returns Stale if a resubmission has already
// been deduplicated.
func (ap *entryApplier) applyWithdrawnInDoubt(id mail.MessageID, e *event.InDoubt, at time.Time) Result {
	day, completedRecords, ok := ap.findCompletedHistory(id)
	if !ok {
		return UnknownMessage
	}
	history := make([]event.Event, len(completedRecords.rows))
	for i, row := range completedRecords.rows {
		history[i] = decodeRow([]byte(id), row, describeRecord).Event
	}
	a, accepted := history[0].(*event.Accepted)
	if !accepted || ap.wasAcknowledged(id, a) || slices.ContainsFunc(history, isWithdrawnInDoubt) {
		return Stale
	}
	e.Recipients = reachedRecipients(history)
	if len(e.Recipients) == 0 {
		return Stale
	}
	completedRecords.rows = append(completedRecords.rows, ap.encodeRecord(at, e))
	ap.w.Set(ap.key.Completed(day, id), codec.EncodeWith(&ap.encoder, completedRecords, describeHistoryRow))
	return Applied
}

// isWithdrawnInDoubt reports whether e is an InDoubt event with Withdrawn set.
func isWithdrawnInDoubt(e event.Event) bool {
	d, ok := e.(*event.InDoubt)
	return ok && d.Withdrawn
}

// wasAcknowledged reports whether a resubmission of the message was answered with its ID.
func (ap *entryApplier) wasAcknowledged(id mail.MessageID, a *event.Accepted) bool {
	s, _, ok := ap.findDedupKey(a)
	return ok && s.id == id && s.acknowledged
}

// reachedRecipients returns the sorted recipients who may have received a message: those that were delivered
// or in doubt, or have an attempt without an outcome.
func reachedRecipients(history []event.Event) []uint32 {
	const inFlight, reached = 1, 2
	progress := map[uint32]int{}
	finish := func(list []uint32) {
		for _, n := range list {
			if progress[n] == inFlight {
				delete(progress, n)
			}
		}
	}
	for _, e := range history {
		switch e := e.(type) {
		case *event.Claimed:
			for _, n := range e.Recipients {
				progress[n] = max(progress[n], inFlight)
			}
		case *event.InDoubt:
			for _, n := range e.Recipients {
				progress[n] = reached
			}
		case *event.Delivered:
			for _, n := range e.Recipients {
				progress[n] = reached
			}
		case *event.Returned:
			finish(e.Recipients)
		case *event.Deferred:
			finish(e.Recipients)
		case *event.Failed:
			finish(e.Recipients)
		case *event.Expired:
			finish(e.Recipients)
		}
	}
	return slices.Sorted(maps.Keys(progress))
}
