package presenter

import (
	"cmp"
	"slices"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// fate is one recipient's delivery state, derived from the history.
type fate struct {
	address string
	state   string
	// instead is the recipient that this one replaced, or "" for an envelope recipient.
	instead string
	// last is the latest event with the details of an attempt.
	last *api.Event
	// report is the DSN that notified the sender.
	report mail.MessageID
}

// open reports whether the recipient is still queued.
func (f *fate) open() bool {
	switch f.state {
	case "pending", "deferred", "sending", "in_doubt", "held":
		return true
	}
	return false
}

// fates holds the fates of a message's recipients, in order of appearance.
type fates struct {
	all []*fate
	by  map[string]*fate
}

// fatesOf replays a message's history to find the state of each recipient.
func fatesOf(id mail.MessageID, history []api.Event) *fates {
	f := &fates{by: map[string]*fate{}}
	var reported []*fate
	for i := range history {
		e := &history[i]
		switch e.Event {
		case "accepted":
			if e.Born != nil && (e.ID == id || e.Cause == "") {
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
func (f *fates) add(address, instead string) {
	if f.by[address] != nil {
		return
	}
	one := &fate{address: address, state: "pending", instead: instead}
	f.all, f.by[address] = append(f.all, one), one
}

// stateAfter maps events to the recipient state that they produce.
var stateAfter = map[string]string{
	"claimed": "sending", "returned": "pending", "in_doubt": "in_doubt", "delivered": "delivered",
	"deferred": "deferred", "failed": "failed", "expired": "expired", "bounce_received": "bounce_received",
}

// apply updates the fates from one event, and returns the recipients whose delivery outcome it changed.
func (f *fates) apply(e *api.Event) []*fate {
	switch e.Event {
	case "removed", "bounced":
		return f.endAll(e)
	case "expanded":
		f.replace(e, "expanded")
	case "edited":
		f.applyEdit(e)
	default:
		one := f.by[e.Recipient]
		if one == nil || stateAfter[e.Event] == "" || e.Event == "in_doubt" && !one.open() {
			return nil // a client's resubmission does not undo a completed recipient
		}
		if one.state == "bounce_received" && e.Event == "delivered" {
			return nil // the bounce was recorded before the delivery
		}
		one.state = stateAfter[e.Event]
		if e.Attempted != nil {
			one.last = e
		}
		return []*fate{one}
	}
	return nil
}

// endAll gives every queued recipient the state named by e, and returns those recipients.
func (f *fates) endAll(e *api.Event) (ended []*fate) {
	for _, one := range f.all {
		if one.open() {
			one.state = e.Event
			ended = append(ended, one)
		}
	}
	return ended
}

// replace sets the state of e's recipient, and adds the recipients that replace it.
func (f *fates) replace(e *api.Event, state string) {
	if one := f.by[e.Recipient]; one != nil {
		one.state = state
	}
	for _, to := range e.Into {
		f.add(to, e.Recipient)
	}
}

// applyEdit applies the addition, removal or replacement of a recipient.
func (f *fates) applyEdit(e *api.Event) {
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
func (f *fates) inState(states ...string) (some []*fate) {
	for _, one := range f.all {
		for _, s := range states {
			if one.state == s {
				some = append(some, one)
			}
		}
	}
	return some
}

// worstFirst returns all recipients: undeliverable ones first, then queued ones, then the rest.
func (f *fates) worstFirst() []*fate {
	rank := func(one *fate) int {
		switch {
		case one.state == "delivered" || one.state == "expanded":
			return 2
		case one.open():
			return 1
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(f.all), func(a, b *fate) int { return cmp.Compare(rank(a), rank(b)) })
}

// finalCount returns the number of recipients, excluding those that were replaced by others.
func (f *fates) finalCount() int { return len(f.all) - len(f.inState("expanded")) }
