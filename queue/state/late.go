package state

import (
	"maps"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// An operator can remove a recipient whose final dot has already been sent. The outcome of that attempt arrives after
// the recipient has completed, and possibly the whole message, and is still added to the history (PROTOCOL 16).

// overridesRemoval reports whether e is a delivery that counts despite a removal.
func overridesRemoval(e event.Event) bool {
	delivered, ok := e.(*event.Delivered)
	return ok && delivered.OverridesRemoval
}

// interruptedRecipients returns the recipients that an operator has removed or bounced although the given attempt has claimed
// them, and has no conclusive outcome for them. The values are their phases.
func interruptedRecipients(history []Record, attemptNumber uint32) map[uint32]Phase {
	phases := map[uint32]Phase{}
	clearPhases := func(list []uint32, applies bool) {
		for _, n := range list {
			if applies {
				delete(phases, n)
			}
		}
	}
	stop := func(list []uint32, phase Phase) {
		selected := indexSet(list)
		for n := range phases {
			if phases[n] == InFlight && (len(list) == 0 || selected[n]) {
				phases[n] = phase
			}
		}
	}
	for _, r := range history {
		switch e := r.Event.(type) {
		case *event.Claimed:
			if e.Number == attemptNumber {
				for _, n := range e.Recipients {
					phases[n] = InFlight
				}
			}
		case *event.Delivered:
			clearPhases(e.Recipients, true)
		case *event.Failed:
			clearPhases(e.Recipients, true)
		case *event.Expired:
			clearPhases(e.Recipients, true)
		case *event.Expanded:
			delete(phases, e.Recipient)
		case *event.Deferred:
			clearPhases(e.Recipients, e.Attempt.Number == attemptNumber)
		case *event.Returned:
			clearPhases(e.Recipients, e.Number == attemptNumber)
		case *event.Removed:
			if !e.Withdrawn { // a withdrawn message is not counted, and gets an InDoubt event of its own
				stop(nil, Removed)
			}
		case *event.Bounced:
			stop(e.Recipients, Bounced)
		case *event.Edited:
			if len(e.Drop) > 0 {
				stop(e.Drop, Removed)
			}
			for i := range e.Add {
				// Replaces is 1 + the index of the replaced recipient, or 0 for none.
				clearPhases([]uint32{e.Add[i].Replaces - 1}, e.Add[i].Replaces > 0)
			}
		}
	}
	maps.DeleteFunc(phases, func(_ uint32, phase Phase) bool { return phase == InFlight })
	return phases
}

// applyLateReturn records that an attempt has not reached the recipients that were removed during it.
func (ap *entryApplier) applyLateReturn(id mail.MessageID, e *event.Returned, at time.Time) Result {
	h, ok := ap.loadHistory(id, at)
	if !ok {
		return UnknownMessage
	}
	stopped := interruptedRecipients(h.records, e.Number)
	e.Recipients = slices.DeleteFunc(slices.Clone(e.Recipients), func(n uint32) bool { return stopped[n] == Pending })
	if len(e.Recipients) == 0 {
		return Stale
	}
	ap.appendHistory(h, []event.Event{e})
	return Applied
}

// applyLateDeliveries adds the deliveries in a group to the history of a message that an operator has removed or
// bounced. It returns UnknownMessage if there are none.
func (ap *entryApplier) applyLateDeliveries(g event.Group, at time.Time) Result {
	h, ok := ap.loadHistory(g.ID, at)
	if !ok {
		return UnknownMessage
	}
	d := h.draft
	recipients := recipientOrigins(h.records)
	hosts := lastHosts(h.records)
	var late []event.Event
	var reports []*event.Accepted
	var effects groupEffects
	for _, ev := range g.Events {
		if report, ok := ev.(*event.Accepted); ok {
			reports = append(reports, report)
		}
		effects.add(ev, false)
		if !overridesRemoval(ev) {
			continue
		}
		e := ev.(*event.Delivered)
		stopped := interruptedRecipients(h.records, e.Attempt.Number)
		for _, n := range e.Recipients {
			if phase, ok := stopped[n]; ok && int(n) < len(recipients) {
				delete(stopped, n)
				r := &recipients[n]
				r.Phase = phase
				r.Host = hosts[n]
				d.retractOutcome(n, r)
				r.Host = e.Attempt.Host
				d.completeDelivery(n, r, e)
				late = append(late, e)
			}
		}
		h.records = append(h.records, Record{Event: e})
	}
	if len(late) == 0 {
		return UnknownMessage
	}
	drafts, result := ap.acceptReports(g.ID, reports, effects, at)
	if result != Applied {
		return result
	}
	for _, report := range drafts {
		ap.commit(report)
	}
	d.status.totals = ap.recoverTotalsLink(h.records[0].Event.(*event.Accepted), h.records[0].At)
	ap.updateTotals(d)
	ap.appendHistory(h, slices.Compact(late))
	return Applied
}

// recipientOrigins returns the recipients of a message with only the fields that say whose mail they count as.
func recipientOrigins(history []Record) (list []Recipient) {
	for _, r := range history {
		switch e := r.Event.(type) {
		case *event.Accepted:
			for i := range e.Envelope.Recipients {
				list = append(list, Recipient{Copy: e.Envelope.Recipients[i].Copy})
			}
		case *event.Expanded:
			caught := e.Effect == event.EffectSandboxed || list[e.Recipient].Caught
			for i := range e.Children {
				list = append(list, Recipient{Copy: e.Children[i].Copy, Caught: caught})
			}
		case *event.Edited:
			for i := range e.Add {
				list = append(list, Recipient{Copy: e.Add[i].Copy})
			}
		}
	}
	return list
}
