package state

import (
	"slices"
	"time"

	"quorumta/queue/event"
)

// applyResent applies a group that starts with Resent: it queues the copy that the other events describe, and
// records that in the original, which ends its retention for the resent recipients.
func (ap *entryApplier) applyResent(g event.Group, e *event.Resent, at time.Time) Result {
	g.Events = g.Events[1:]
	if len(g.Events) == 0 || e.OriginalID == "" || e.OriginalID == g.ID || e.CopyID != g.ID {
		return Malformed
	}
	a, ok := g.Events[0].(*event.Accepted)
	if !ok || a.ID != g.ID {
		return Malformed
	}
	if existing, idInUse := ap.lookupID(a.ID); idInUse {
		return existing.resultForAccepted(a)
	}
	sorted := slices.Sorted(slices.Values(e.Recipients))
	isResent := func(n uint32) bool {
		_, found := slices.BinarySearch(sorted, n)
		return found
	}
	original, found := ap.loadHistory(e.OriginalID, at)
	for _, r := range original.records {
		if earlier, ok := r.Event.(*event.Resent); ok && e.RejectIfResent && slices.ContainsFunc(earlier.Recipients, isResent) {
			return Stale
		}
	}
	if result := ap.applyMessageGroup(g, at); result != Applied {
		return result
	}
	if found {
		ap.appendHistory(original, []event.Event{e})
		ap.releaseRecipients(e.OriginalID, isResent)
	}
	return Applied
}
