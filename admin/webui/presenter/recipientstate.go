package presenter

import (
	"cmp"
	"slices"

	"quorumta/admin/api"
)

// recipientState is one recipient's delivery state.
type recipientState struct {
	address string
	state   string
	// replaces is the recipient that this one replaced, or "" for an envelope recipient.
	replaces string
	// lastAttempt is the latest event with the details of an attempt.
	lastAttempt *api.Event
	// details has what operators have done to it.
	details *api.RecipientState
}

// isUndelivered reports whether the recipient has completed without getting the message.
func (f *recipientState) isUndelivered() bool {
	return !f.isQueued() && f.state != "delivered" && f.state != "expanded"
}

// displayState returns the state to show for the recipient.
func (f *recipientState) displayState() State {
	if f.details.ReplacedBy != "" {
		return stateReplaced
	}
	return StateOf(f.state)
}

// isQueued reports whether the recipient is still queued.
func (f *recipientState) isQueued() bool {
	switch f.state {
	case "pending", "deferred", "sending", "in_doubt", "held":
		return true
	}
	return false
}

// recipientStates holds the states of a message's recipients, in order of appearance.
type recipientStates struct {
	all       []*recipientState
	byAddress map[string]*recipientState
}

// stateNames maps the API's recipient states to the names in this package, where they differ.
var stateNames = map[string]string{"due": "pending", "in doubt": "in_doubt"}

// recipientStatesOf combines the state of each recipient with the events that explain it.
func recipientStatesOf(show *api.ShowResponse) *recipientStates {
	last := map[string]*api.Event{}
	for i := range show.History {
		switch e := &show.History[i]; e.Event {
		case "delivered", "deferred", "failed", "expired", "bounce_received":
			// A bounce can be recorded before the delivery that it reports.
			if before := last[e.Recipient]; e.AttemptDetails != nil && (before == nil || before.Event != "bounce_received" || e.Event != "delivered") {
				last[e.Recipient] = e
			}
		}
	}
	f := &recipientStates{byAddress: map[string]*recipientState{}}
	for i, r := range show.Recipients {
		recipient := &recipientState{address: r.Address, state: cmp.Or(stateNames[r.State], r.State), replaces: r.Replaces, lastAttempt: last[r.Address], details: &show.Recipients[i]}
		if r.AfterDelivery {
			recipient.state = "bounce_received"
		}
		f.all = append(f.all, recipient)
		f.byAddress[r.Address] = cmp.Or(f.byAddress[r.Address], recipient)
	}
	return f
}

// inState returns the recipients that are in any of the given states.
func (f *recipientStates) inState(states ...string) (matching []*recipientState) {
	for _, recipient := range f.all {
		for _, s := range states {
			if recipient.state == s {
				matching = append(matching, recipient)
			}
		}
	}
	return matching
}

// worstFirst returns all recipients: undeliverable ones first, then queued ones, then the rest.
func (f *recipientStates) worstFirst() []*recipientState {
	rank := func(recipient *recipientState) int {
		switch {
		case recipient.state == "delivered" || recipient.state == "expanded":
			return 2
		case recipient.isQueued():
			return 1
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(f.all), func(a, b *recipientState) int { return cmp.Compare(rank(a), rank(b)) })
}

// finalCount returns the number of recipients, excluding those that were replaced by others.
func (f *recipientStates) finalCount() int { return len(f.all) - len(f.inState("expanded")) }
