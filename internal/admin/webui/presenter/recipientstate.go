package presenter

import (
	"cmp"
	"slices"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// recipientState is one recipient's delivery state, derived from the history.
type recipientState struct {
	address string
	state   string
	// replaces is the recipient that this one replaced, or "" for an envelope recipient.
	replaces string
	// last is the latest event with the details of an attempt.
	last *api.Event
	// report is the DSN that notified the sender.
	report mail.MessageID
}

// open reports whether the recipient is still queued.
func (f *recipientState) open() bool {
	switch f.state {
	case "pending", "deferred", "sending", "in_doubt", "held":
		return true
	}
	return false
}

// recipientStates holds the fates of a message's recipients, in order of appearance.
type recipientStates struct {
	all       []*recipientState
	byAddress map[string]*recipientState
}

// recipientStatesOf replays a message's history to find the state of each recipient.
func recipientStatesOf(id mail.MessageID, history []api.Event) *recipientStates {
	f := &recipientStates{byAddress: map[string]*recipientState{}}
	var reported []*recipientState
	for i := range history {
		e := &history[i]
		switch e.Event {
		case "accepted":
			if e.Acceptance != nil && (e.ID == id || e.Cause == "") {
				for _, to := range e.To {
					f.add(to, "")
				}
			} else {
				for _, one := range reported {
					one.report = e.ID
				}
			}
			reported = nil
			continue
		case "failed", "expired", "bounced":
			reported = append(reported, f.apply(e)...)
			continue
		}
		f.apply(e)
	}
	return f
}

// add adds a pending recipient, unless it is already known.
func (f *recipientStates) add(address, instead string) {
	if f.byAddress[address] != nil {
		return
	}
	one := &recipientState{address: address, state: "pending", replaces: instead}
	f.all, f.byAddress[address] = append(f.all, one), one
}

// stateAfter maps events to the recipient state that they produce.
var stateAfter = map[string]string{
	"claimed": "sending", "returned": "pending", "in_doubt": "in_doubt", "delivered": "delivered",
	"deferred": "deferred", "failed": "failed", "expired": "expired", "bounce_received": "bounce_received",
}

// apply updates the fates from one event, and returns the recipients whose delivery outcome it changed.
func (f *recipientStates) apply(e *api.Event) []*recipientState {
	switch e.Event {
	case "removed", "bounced":
		return f.endAll(e)
	case "expanded":
		f.replace(e, "expanded")
	case "edited":
		f.applyEdit(e)
	default:
		one := f.byAddress[e.Recipient]
		if one == nil || stateAfter[e.Event] == "" || e.Event == "in_doubt" && !one.open() {
			return nil // a client's resubmission does not undo a completed recipient
		}
		if one.state == "bounce_received" && e.Event == "delivered" {
			return nil // the bounce was recorded before the delivery
		}
		one.state = stateAfter[e.Event]
		if e.AttemptDetails != nil {
			one.last = e
		}
		return []*recipientState{one}
	}
	return nil
}

// endAll gives every queued recipient the state named by e, and returns those recipients.
func (f *recipientStates) endAll(e *api.Event) (ended []*recipientState) {
	for _, one := range f.all {
		if one.open() {
			one.state = e.Event
			ended = append(ended, one)
		}
	}
	return ended
}

// replace sets the state of e's recipient, and adds the recipients that replace it.
func (f *recipientStates) replace(e *api.Event, state string) {
	if one := f.byAddress[e.Recipient]; one != nil {
		one.state = state
	}
	for _, to := range e.Into {
		f.add(to, e.Recipient)
	}
}

// applyEdit applies the addition, removal or replacement of a recipient.
func (f *recipientStates) applyEdit(e *api.Event) {
	switch {
	case e.Recipient == "":
		for _, to := range e.Into {
			f.add(to, "")
		}
	case len(e.Into) == 0:
		f.replace(e, "removed")
	default:
		f.replace(e, "expanded")
	}
}

// inState returns the recipients that are in any of the given states.
func (f *recipientStates) inState(states ...string) (matching []*recipientState) {
	for _, one := range f.all {
		for _, s := range states {
			if one.state == s {
				matching = append(matching, one)
			}
		}
	}
	return matching
}

// worstFirst returns all recipients: undeliverable ones first, then queued ones, then the rest.
func (f *recipientStates) worstFirst() []*recipientState {
	rank := func(one *recipientState) int {
		switch {
		case one.state == "delivered" || one.state == "expanded":
			return 2
		case one.open():
			return 1
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(f.all), func(a, b *recipientState) int { return cmp.Compare(rank(a), rank(b)) })
}

// finalCount returns the number of recipients, excluding those that were replaced by others.
func (f *recipientStates) finalCount() int { return len(f.all) - len(f.inState("expanded")) }
