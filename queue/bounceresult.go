package queue

import (
	"strings"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// bounceState says whether a bounce has reached its addressee.
type bounceState string

// The states of a bounce.
const (
	bounceQueued    bounceState = "queued"
	bounceDelivered bounceState = "delivered"
	bounceFailed    bounceState = "failed"
	bounceRemoved   bounceState = "removed"
	// bounceUnknown means that the bounce's history has expired or cannot be read.
	bounceUnknown bounceState = "unknown"
)

// bounceResult is a DSN that reports failed recipients.
type bounceResult struct {
	ID    mail.MessageID
	To    mail.Address
	State bounceState
	// Withheld means that the configuration has dropped the bounce. It counts as bounceDelivered, so it makes no dead letter.
	Withheld bool
	// Reply is the last reply for the addressee.
	Reply mail.Reply
}

// maxBounceMerges limits the chain that followMergedBounce walks. A bounce names the oldest of its siblings, which names the result.
const maxBounceMerges = 4

// bounceMergeReason starts the only trace that a merge left before format version 12.
const bounceMergeReason = "merged into a single DSN"

// followMergedBounce returns a bounce or, if it was merged, the one that took its place. history returns a message's records,
// or nil if they are unavailable.
func followMergedBounce(id mail.MessageID, history func(mail.MessageID) []state.Record) bounceResult {
	for range maxBounceMerges {
		records := history(id)
		if len(records) == 0 || records[0].Event.Kind() != event.KindAccepted {
			break
		}
		last := len(records) - 1
		for last > 0 && records[last].Event.Kind() == event.KindReturned { // an attempt that the removal has stopped
			last--
		}
		removed, ok := records[last].Event.(*event.Removed)
		// Before format version 12, a merge did not record the bounce that took this one's place.
		if ok && removed.MergedInto == "" && strings.HasPrefix(removed.Reason, bounceMergeReason) {
			break
		}
		if !ok || removed.MergedInto == "" {
			return summarizeBounce(records)
		}
		id = removed.MergedInto
	}
	return bounceResult{ID: id, State: bounceUnknown}
}

// readBounceResult is followMergedBounce for a bounce in a replica. It reads no history while the bounce is queued for its addressee.
func readBounceResult(r state.Reader, id mail.MessageID) bounceResult {
	if phase, queued := state.PhaseOf(r, id, 0); queued && phase.IsQueued() {
		return bounceResult{ID: id, State: bounceQueued}
	}
	return followMergedBounce(id, func(id mail.MessageID) []state.Record {
		records, _ := state.History(r, id)
		return records
	})
}

// UnreportedRecipients returns the failed recipients of a message about whom its sender has not been told: those whose bounces
// have failed, even if no sweep has recorded that yet, and those whose bounces are still queued.
func UnreportedRecipients(r state.Reader, id mail.MessageID) (failedBounces, queuedBounces []uint32) {
	for _, owed := range state.PendingBounces(r, id) {
		result := bounceFailed
		if !owed.Failed {
			result = readBounceResult(r, owed.ID).State
		}
		if result == bounceQueued {
			queuedBounces = append(queuedBounces, owed.Recipients...)
		} else if result != bounceDelivered {
			failedBounces = append(failedBounces, owed.Recipients...)
		}
	}
	return failedBounces, queuedBounces
}

// summarizeBounce returns the best result among a bounce's addressee and the recipients that replaced it. The copy
// that a postmaster may get does not count.
func summarizeBounce(history []state.Record) bounceResult {
	m := summary.New(history)
	bounce := bounceResult{ID: m.Accepted.ID, To: m.Recipients[0].Address, State: bounceUnknown}
	rank := map[bounceState]int{bounceRemoved: 1, bounceFailed: 2, bounceQueued: 3, bounceDelivered: 4}
	reached := false
	for n := range uint32(len(m.Recipients)) {
		r := &m.Recipients[n]
		if m.Origin(n) != 0 || len(r.Children) > 0 {
			continue
		}
		reached = reached || (!r.Caught && (r.State == summary.Delivered || r.IsRedundant()))
		if result := bounceStateOf(r.State); rank[result] > rank[bounce.State] {
			bounce.State = result
			bounce.Reply, _ = r.Last.Quote()
		}
	}
	bounce.Withheld = bounce.State == bounceDelivered && !reached
	return bounce
}

// bounceStateOf converts the state of a recipient that nobody has replaced.
func bounceStateOf(s summary.State) bounceState {
	switch {
	case s.IsQueued():
		return bounceQueued
	case s.HasFailed():
		return bounceFailed
	case s == summary.Removed:
		return bounceRemoved
	}
	return bounceDelivered
}
