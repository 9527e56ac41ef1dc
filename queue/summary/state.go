package summary

import (
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// State is what has become of a recipient. Its value is the spelling in searches and in both APIs.
type State string

// The states of a queued recipient.
const (
	Due      State = "due"      // ready for its next attempt
	Deferred State = "deferred" // the next attempt is scheduled
	Sending  State = "sending"  // an attempt is in progress
	InDoubt  State = "in doubt" // due or deferred, but the last attempt may have succeeded
	Held     State = "held"     // awaiting release
)

// The states of a completed recipient.
const (
	Delivered State = "delivered" // accepted by the next hop
	Failed    State = "failed"    // rejected permanently
	Expired   State = "expired"   // not delivered in time
	Bounced   State = "bounced"   // bounced by an operator or by a later DSN
	Removed   State = "removed"   // removed by an operator, or canceled
	Dropped   State = "dropped"   // a router or a transport has thrown the mail away
	Sandboxed State = "sandboxed" // a sandbox has dropped the mail, or sent it to its own mailbox
	Expanded  State = "expanded"  // replaced by the members of an alias, or by an edit
)

// States returns the states that a search can ask for: all but Expanded.
func States() []State {
	return []State{Due, Deferred, Sending, InDoubt, Held, Delivered, Failed, Expired, Bounced, Removed, Dropped, Sandboxed}
}

// IsQueued reports whether the recipient is still queued.
func (s State) IsQueued() bool {
	return s == Due || s == Deferred || s == Sending || s == InDoubt || s == Held
}

// HasFailed reports whether s is a state in which the mail is returned to its sender.
func (s State) HasFailed() bool { return s == Failed || s == Expired || s == Bounced }

// IsWithheld reports whether the configuration has kept the mail from the recipient on purpose.
func (s State) IsWithheld() bool { return s == Dropped || s == Sandboxed }

// finalStates maps the phases of completed recipients to their states.
var finalStates = map[state.Phase]State{
	state.Delivered: Delivered, state.Failed: Failed, state.Expired: Expired,
	state.Bounced: Bounced, state.Removed: Removed, state.Expanded: Expanded,
}

// StateOf returns the state of recipient n of a queued message at now, for callers that have no history. It never
// returns InDoubt. An alias that has dropped the mail before format version 15 is Expanded.
func StateOf(m *state.Message, n int, now time.Time) State {
	switch r := &m.Recipients[n]; {
	case r.Phase == state.Expanded && r.Expansion != nil && r.Expansion.Router == event.SandboxStep:
		return Sandboxed
	case r.Phase == state.Expanded && r.Expansion != nil && r.Expansion.Effect == event.EffectDropped,
		r.Phase == state.Delivered && (&event.Attempt{Host: r.Host, Reply: r.Reply}).IsDiscard():
		return Dropped
	case !r.Phase.IsQueued():
		return finalStates[r.Phase]
	case m.Held, m.Suspended, r.Phase == state.Held:
		return Held
	case r.Phase == state.InFlight:
		return Sending
	case r.Due.After(now):
		return Deferred
	}
	return Due
}

// QueuedState returns the state of a whole queued message at now, and the time of its next attempt, or zero if none is
// scheduled. inDoubt means that one of its recipients is InDoubt.
func QueuedState(m *state.Message, inDoubt bool, now time.Time) (s State, next time.Time) {
	for i := range m.Recipients {
		switch StateOf(m, i, now) {
		case Sending:
			return Sending, time.Time{}
		case Due, Deferred:
			if due := m.Recipients[i].Due; next.IsZero() || due.Before(next) {
				next = due
			}
		}
	}
	switch {
	case next.IsZero(): // all queued recipients are held
		return Held, next
	case inDoubt:
		return InDoubt, next
	case next.After(now):
		return Deferred, next
	}
	return Due, next
}
