package deadletter

import (
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search"
	"quorumta/queue/search/words"
	"quorumta/queue/state"
)

// BounceState says whether a bounce has reached its addressee.
type BounceState string

// The states of a bounce.
const (
	Queued    BounceState = "queued"
	Delivered BounceState = "delivered"
	Failed    BounceState = "failed"
	Removed   BounceState = "removed"
	// Unknown means that the bounce's history has expired or cannot be read.
	Unknown BounceState = "unknown"
)

// Bounce is a DSN that reports failed recipients.
type Bounce struct {
	ID    mail.MessageID
	To    mail.Address
	State BounceState
	// Reply is the last reply for the addressee.
	Reply mail.Reply
}

// maxMerges limits the chain that Follow walks. A bounce names the oldest of its siblings, which names the result.
const maxMerges = 4

// mergeReason starts the only trace that a merge left before format version 12.
const mergeReason = "merged into a single DSN"

// Follow returns a bounce or, if it was merged, the one that took its place. history returns a message's records,
// or nil if they are unavailable.
func Follow(id mail.MessageID, history func(mail.MessageID) []state.Record) Bounce {
	for range maxMerges {
		records := history(id)
		if len(records) == 0 || records[0].Event.Kind() != event.KindAccepted {
			break
		}
		last := len(records) - 1
		for last > 0 && records[last].Event.Kind() == event.KindReturned { // an attempt that the removal has stopped
			last--
		}
		removed, ok := records[last].Event.(*event.Removed)
		if ok && removed.MergedInto == "" && strings.HasPrefix(removed.Why, mergeReason) {
			break
		}
		if !ok || removed.MergedInto == "" {
			return summarize(records)
		}
		id = removed.MergedInto
	}
	return Bounce{ID: id, State: Unknown}
}

// resultOf is Follow for a bounce in a replica. It reads no history while the bounce is queued for its addressee.
func resultOf(r state.Reader, id mail.MessageID) Bounce {
	if phase, queued := state.PhaseOf(r, id, 0); queued && phase.IsQueued() {
		return Bounce{ID: id, State: Queued}
	}
	return Follow(id, func(id mail.MessageID) []state.Record {
		records, _ := state.History(r, id)
		return records
	})
}

// Unreported returns the failed recipients of a message about whom its sender has not been told: those whose bounces
// have failed, even if no sweep has recorded that yet, and those whose bounces are still queued.
func Unreported(r state.Reader, id mail.MessageID) (dead, waiting []uint32) {
	for _, owed := range state.OwedBounces(r, id) {
		result := Failed
		if !owed.Failed {
			result = resultOf(r, owed.ID).State
		}
		if result == Queued {
			waiting = append(waiting, owed.Recipients...)
		} else if result != Delivered {
			dead = append(dead, owed.Recipients...)
		}
	}
	return dead, waiting
}

// summarize returns the best result among a bounce's addressee and the recipients that replaced it. The copy
// that a postmaster may get does not count.
func summarize(history []state.Record) Bounce {
	a := history[0].Event.(*event.Accepted)
	bounce := Bounce{ID: a.ID, To: a.Envelope.Recipients[0].Address, State: Unknown}
	recipients := search.Recipients(history, nil, time.Time{})
	isAddressee := make([]bool, len(recipients))
	replaced := make([]bool, len(recipients))
	isAddressee[0] = true
	for n := range recipients {
		if parent := recipients[n].Parent; parent > 0 {
			isAddressee[n] = isAddressee[parent-1]
			replaced[parent-1] = true
		}
	}
	rank := map[BounceState]int{Removed: 1, Failed: 2, Queued: 3, Delivered: 4}
	for n := range recipients {
		r := &recipients[n]
		if !isAddressee[n] || (replaced[n] && r.State == search.Expanded) {
			continue
		}
		if result := bounceState(r.State); rank[result] > rank[bounce.State] {
			bounce.State = result
			bounce.Reply = r.Last.Reply
		}
	}
	return bounce
}

// bounceState converts the state of a recipient that nobody has replaced. An alias that discards mail has
// received it.
func bounceState(recipient string) BounceState {
	switch recipient {
	case words.Delivered, search.Expanded:
		return Delivered
	case words.Failed, words.Expired, words.Bounced:
		return Failed
	case words.Removed:
		return Removed
	}
	return Queued
}
