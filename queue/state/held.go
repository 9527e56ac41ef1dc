package state

import (
	"slices"

	"quorumta/queue/event"
	"quorumta/queue/state/roster"
)

// An operator or the relay holds a whole message, which its status row records. Policy rules hold individual
// recipients, which are in the phase Held. If all remaining recipients are held, the message also counts as
// held.

// validPolicyActions reports whether every policy action's recipient indexes are sorted and in range.
func validPolicyActions(a *event.Accepted) bool {
	for i := range a.Treatments {
		list := a.Treatments[i].Recipients
		if !slices.IsSorted(list) || (len(list) > 0 && int(list[len(list)-1]) >= len(a.Envelope.Recipients)) {
			return false
		}
	}
	return true
}

// applyPolicyHolds holds the recipients of a new message that policy rules have put on hold.
func (d *draft) applyPolicyHolds(list []event.PolicyAction) {
	for i := range list {
		t := &list[i]
		if !t.Hold {
			continue
		}
		if len(t.Recipients) == 0 {
			d.st.roster.All(func(_ uint32, r *Recipient) { r.Phase = Held })
		}
		for _, n := range t.Recipients {
			r, _ := d.st.roster.At(n)
			r.Phase = Held
		}
	}
}

// release applies a Released event to the message or its held recipients.
func (d *draft) release(e *event.Released) Result {
	held := func(r *Recipient) bool { return r.Phase == Held }
	free := func(r *Recipient) { r.Phase = Pending }
	if len(e.Recipients) > 0 {
		return d.updateRecipients(e.Recipients, held, free)
	}
	result := Stale
	if d.st.held {
		d.st.held = false
		d.st.heldBy = ""
		d.st.heldReason = ""
		result = Applied
	}
	if e.Own || d.st.roster.Summarize().Held == 0 {
		return result
	}
	d.st.roster.All(func(_ uint32, r *Recipient) {
		if held(r) {
			free(r)
		}
	})
	return Applied
}

// matchesHeld reports whether the status still agrees with an earlier value of Message.Held.
func (s *status) matchesHeld(held bool) bool {
	if held && !s.held {
		return allHeld(s.roster.Summarize())
	}
	return held == s.held
}

// allHeld reports whether there are queued recipients and all of them are held.
func allHeld(sum roster.Summary) bool { return sum.Held > 0 && sum.Held == sum.Open }

// markHeldIfAllHeld marks the message as held if policy rules hold all of its queued recipients.
func (m *Message) markHeldIfAllHeld(sum roster.Summary) {
	if m.Held || !allHeld(sum) {
		return
	}
	first := slices.IndexFunc(m.Recipients, func(r Recipient) bool { return r.Phase == Held })
	m.HeldWhy = m.HoldReason(uint32(first))
	m.Held = true
}

// PolicyActions returns the policy actions for recipient n, or for the envelope recipient that it was expanded
// from, in order.
func (m *Message) PolicyActions(n uint32) (all []*event.PolicyAction) {
	if len(m.Accepted.Treatments) == 0 {
		return nil
	}
	for m.Recipients[n].Parent != 0 {
		n = m.Recipients[n].Parent - 1
	}
	for i := range m.Accepted.Treatments {
		if t := &m.Accepted.Treatments[i]; t.AppliesTo(n) {
			all = append(all, t)
		}
	}
	return all
}

// HoldReason returns the reason why recipient n is in the phase Held.
func (m *Message) HoldReason(n uint32) string {
	rule := ""
	for _, t := range m.PolicyActions(n) {
		if t.Hold {
			rule = t.Rule
		}
	}
	return "held by rule " + rule
}
