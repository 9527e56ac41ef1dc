package state

import (
	"cmp"
	"slices"
	"strings"

	"quorumta/queue/event"
)

// An operator or the relay holds a whole message, which its status row records. Policy rules and operators also
// hold individual recipients, which are in the phase Held. If all remaining recipients are held, the message also
// counts as held.

// hasValidPolicyActions reports whether every policy action's recipient indexes are sorted and in range.
func hasValidPolicyActions(a *event.Accepted) bool {
	for i := range a.PolicyActions {
		list := a.PolicyActions[i].Recipients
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
			d.status.recipients.Each(func(_ uint32, r *Recipient) { r.Phase = Held })
		}
		for _, n := range t.Recipients {
			r, _ := d.status.recipients.At(n)
			r.Phase = Held
		}
	}
}

// hold applies a Held event to the message or some of its recipients.
func (d *draft) hold(e *event.Held) Result {
	if len(e.Recipients) > 0 {
		hold := &Hold{By: e.By, Reason: e.Reason}
		return d.updateRecipients(e.Recipients, canBeHeld, func(_ uint32, r *Recipient) { d.holdRecipient(r, hold) })
	}
	if d.status.held || d.status.recipients.Summarize().Queued == 0 {
		return Stale
	}
	d.status.held = true
	d.status.heldBy = e.By
	d.status.heldReason = e.Reason
	return Applied
}

// canBeHeld reports whether a recipient is queued and has no hold of its own.
func canBeHeld(r *Recipient) bool { return r.Phase.IsQueued() && !hasOwnHold(r) }

// hasOwnHold reports whether a policy rule or an operator holds the recipient itself.
func hasOwnHold(r *Recipient) bool { return r.Phase == Held || r.Hold != nil }

// holdRecipient gives a recipient an operator's hold.
func (d *draft) holdRecipient(r *Recipient, hold *Hold) {
	d.status.hadRecipientHold = true
	r.Hold = hold
	if r.Phase == Pending {
		r.Phase = Held
	}
}

// releaseRecipient ends the recipient's own hold.
func releaseRecipient(r *Recipient) {
	r.Hold = nil
	if r.Phase == Held {
		r.Phase = Pending
	}
}

// release applies a Released event to the message or its held recipients.
func (d *draft) release(e *event.Released) Result {
	if e.Exempt { // the other recipients take over the hold on the whole message
		d.distributeHold()
	}
	if len(e.Recipients) > 0 || e.Exempt {
		return d.updateRecipients(e.Recipients, hasOwnHold, func(_ uint32, r *Recipient) { releaseRecipient(r) })
	}
	result := Stale
	if d.status.held {
		d.status.clearHold()
		result = Applied
	}
	if e.KeepRecipientHolds || (d.status.recipients.Summarize().Held == 0 && !d.status.hadRecipientHold) {
		return result
	}
	d.status.recipients.Each(func(_ uint32, r *Recipient) {
		if hasOwnHold(r) {
			releaseRecipient(r)
			result = Applied
		}
	})
	return result
}

// clearHold ends the hold of the whole message.
func (s *messageStatus) clearHold() {
	s.held = false
	s.heldBy = ""
	s.heldReason = ""
}

// distributeHold replaces a hold of the whole message with one for each queued recipient. An imported message stays
// suspended.
func (d *draft) distributeHold() {
	hold := &Hold{By: d.status.heldBy, Reason: d.status.heldReason}
	by, imported := parseImportHolder(hold.By)
	switch {
	case !d.status.held, imported && by == "":
		return
	case imported:
		hold.By = by
		d.status.heldBy = importHolder
		d.status.heldReason = importReason
	default:
		d.status.clearHold()
	}
	d.status.recipients.Each(func(_ uint32, r *Recipient) {
		if canBeHeld(r) {
			d.holdRecipient(r, hold)
		}
	})
}

// matchesHeld reports whether the status still agrees with an earlier value of Message.Held.
func (s *messageStatus) matchesHeld(held bool) bool {
	if held && !s.held {
		return areAllHeld(s.recipients.Summarize())
	}
	return held == s.held
}

// areAllHeld reports whether there are queued recipients and all of them are held.
func areAllHeld(sum recipientSummary) bool { return sum.Held > 0 && sum.Held == sum.Queued }

// MarkHeldIfAllHeld marks the message as held if all of its queued recipients are.
func (m *Message) MarkHeldIfAllHeld() {
	if m.Held || m.hasUnheldRecipient() {
		return
	}
	first := slices.IndexFunc(m.Recipients, func(r Recipient) bool { return r.Phase == Held })
	if first < 0 {
		return
	}
	m.Held = true
	m.HeldByRecipientHolds = true
	m.HoldReason = m.RecipientHoldReason(uint32(first))
	if hold := m.Recipients[first].Hold; hold != nil {
		m.HeldBy = hold.By
		m.HoldReason = hold.Reason
	}
}

// hasUnheldRecipient reports whether a recipient is pending or in flight.
func (m *Message) hasUnheldRecipient() bool {
	return slices.ContainsFunc(m.Recipients, func(r Recipient) bool { return r.Phase == Pending || r.Phase == InFlight })
}

// IsHeldAsWhole reports whether the message itself has a hold, apart from those of its recipients.
func (m *Message) IsHeldAsWhole() bool {
	// Older versions do not send HeldByRecipientHolds. There, only policy rules hold recipients, and they have no holder.
	return m.Held && !m.HeldByRecipientHolds && (m.HeldBy != "" || m.hasUnheldRecipient())
}

// PolicyActions returns the policy actions for recipient n, or for the envelope recipient that it was expanded
// from, in order.
func (m *Message) PolicyActions(n uint32) (all []*event.PolicyAction) {
	if len(m.Accepted.PolicyActions) == 0 {
		return nil
	}
	for m.Recipients[n].Parent != 0 {
		n = m.Recipients[n].Parent - 1
	}
	for i := range m.Accepted.PolicyActions {
		if t := &m.Accepted.PolicyActions[i]; t.AppliesTo(n) {
			all = append(all, t)
		}
	}
	return all
}

// RecipientHoldReason returns the reason why recipient n is in the phase Held.
func (m *Message) RecipientHoldReason(n uint32) string {
	if hold := m.Recipients[n].Hold; hold != nil {
		return strings.TrimSuffix("held by "+cmp.Or(hold.By, "the relay")+": "+hold.Reason, ": ")
	}
	rule := ""
	for _, t := range m.PolicyActions(n) {
		if t.Hold {
			rule = t.Rule
		}
	}
	return "held by rule " + rule
}
