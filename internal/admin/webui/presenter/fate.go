package presenter

import (
	"cmp"
	"slices"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// fate is what has become of one recipient, as the history tells it.
type fate struct {
	address string
	state   string
	// instead is the recipient in whose place it came; "" for who was in the envelope.
	instead string
	// last is the attempt that was told last: where, and what was answered.
	last *api.Event
	// report is the message that told the sender of it.
	report mail.MessageID
}

// open reports whether something will still be done.
func (f *fate) open() bool {
	switch f.state {
	case "pending", "deferred", "sending", "in_doubt", "held":
		return true
	}
	return false
}

// fates are those of a message's recipients, in the order in which they came.
type fates struct {
	all []*fate
	by  map[string]*fate
	// held and why are a hold that lasts.
	held *api.Event
}

// fatesOf goes through a history.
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
			reported = append(reported, f.outcome(e)...)
			continue
		}
		f.outcome(e)
	}
	return f
}

func (f *fates) add(address, instead string) {
	if f.by[address] != nil {
		return
	}
	one := &fate{address: address, state: "pending", instead: instead}
	f.all, f.by[address] = append(f.all, one), one
}

// became are the states that events leave recipients in.
var became = map[string]string{
	"claimed": "sending", "returned": "pending", "in_doubt": "in_doubt", "delivered": "delivered",
	"deferred": "deferred", "failed": "failed", "expired": "expired", "bounce_received": "bounce_received",
}

// outcome notes what an event says of recipients, and returns whom it is about.
func (f *fates) outcome(e *api.Event) []*fate {
	switch e.Event {
	case "held":
		f.held = e
	case "released", "resumed":
		f.held = nil
	case "removed", "bounced":
		return f.end(e)
	case "expanded":
		f.instead(e, "expanded")
	case "edited":
		f.edit(e)
	default:
		one := f.by[e.Recipient]
		if one == nil || became[e.Event] == "" || e.Event == "in_doubt" && !one.open() {
			return nil // that a client sends it again takes nothing from who has it
		}
		if one.state == "bounce_received" && e.Event == "delivered" {
			return nil // the bounce was on record first
		}
		one.state = became[e.Event]
		if e.Attempted != nil {
			one.last = e
		}
		return []*fate{one}
	}
	return nil
}

// end is for what ends all that is open.
func (f *fates) end(e *api.Event) (ended []*fate) {
	for _, one := range f.all {
		if one.open() {
			one.state = e.Event
			ended = append(ended, one)
		}
	}
	f.held = nil
	return ended
}

func (f *fates) instead(e *api.Event, state string) {
	if one := f.by[e.Recipient]; one != nil {
		one.state = state
	}
	for _, to := range e.Into {
		f.add(to, e.Recipient)
	}
}

func (f *fates) edit(e *api.Event) {
	switch {
	case e.Recipient == "":
		for _, to := range e.Into {
			f.add(to, "")
		}
	case len(e.Into) == 0:
		f.instead(e, "removed")
	default:
		f.instead(e, "expanded")
	}
}

// some are the recipients in one of the states.
func (f *fates) some(states ...string) (some []*fate) {
	for _, one := range f.all {
		for _, s := range states {
			if one.state == s {
				some = append(some, one)
			}
		}
	}
	return some
}

// worstFirst are all recipients: those who will not get the message, those who have not yet, the rest.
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

// final are all but those in whose place others came.
func (f *fates) final() int { return len(f.all) - len(f.some("expanded")) }
