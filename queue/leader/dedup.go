package leader

import (
	"context"
	"slices"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A resubmission is answered with the first message's ID. Applying it marks the first message as acknowledged,
// after which that cannot be withdrawn (PROTOCOL 36). If mail must reach a second zone, a resubmission is
// therefore proposed only after another zone has the first message.

// findOriginal returns the committed message that the group resubmits, or "".
func (l *Leader) findOriginal(g event.Group) (originalID mail.MessageID) {
	key := dedupKey(g)
	if key == (event.DedupKey{}) {
		return ""
	}
	l.view(func(r state.Reader) { originalID = state.FindByDeduplicationKey(r, key) })
	if originalID == g.ID {
		return "" // the same submission, proposed again
	}
	return originalID
}

// dedupKey returns the deduplication key of the group's new message, or zero.
func dedupKey(g event.Group) event.DedupKey {
	if !isNewMessage(g) {
		return event.DedupKey{}
	}
	return g.Events[0].(*event.Accepted).DedupKey
}

// enqueueResubmission queues a resubmission for the log, in the background, once another zone has the original
// message.
func (l *Leader) enqueueResubmission(w batch.PendingGroup, originalID mail.MessageID) {
	wait := func() {
		ctx, cancel := context.WithTimeout(l.ctx, zoneTimeout)
		defer cancel()
		replicated, err := l.opt.Zones.AwaitZones(ctx, l.shard, l.term)
		if err != nil || !replicated || l.zoneWaits.has(originalID) {
			w.OnVerdict(batch.Verdict{Err: batch.ErrDuplicatePending})
			return
		}
		if err := l.writer.Enqueue(w); err != nil {
			w.OnVerdict(batch.Verdict{Err: err})
		}
	}
	if !l.opt.Spawn(wait) {
		w.OnVerdict(batch.Verdict{Err: batch.ErrNoLeader})
	}
}

// registerZoneWaits adds the new messages among the groups to the zone wait list. It rejects resubmissions of
// messages that are still waiting, and returns the other groups.
func (l *Leader) registerZoneWaits(groups []batch.PendingGroup) []batch.PendingGroup {
	return slices.DeleteFunc(groups, func(w batch.PendingGroup) bool {
		repeats := isNewMessage(w.Group) && !l.zoneWaits.add(w.Group.ID, dedupKey(w.Group))
		if repeats {
			w.OnVerdict(batch.Verdict{Err: batch.ErrDuplicatePending})
		}
		return repeats
	})
}
