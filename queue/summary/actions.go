package summary

import "quorumta/queue/event"

// applyAction applies an operator's action. It ignores other events.
func (m *Message) applyAction(ev event.Event) {
	switch e := ev.(type) {
	case *event.Held:
		m.update(e.Recipients, func(r *Recipient) { r.held = true })
		if len(e.Recipients) == 0 {
			m.setHeld(true)
		}
	case *event.Released:
		m.release(e)
	case *event.Removed:
		m.Merged = e.MergedInto != ""
		m.updateOrAll(nil, func(r *Recipient) { r.stop(Removed) })
	case *event.Bounced:
		m.updateOrAll(e.Recipients, func(r *Recipient) { r.stop(Bounced) })
	case *event.Edited:
		m.edit(e)
	case *event.Resent:
		m.Resends = append(m.Resends, e)
		m.update(e.Recipients, func(r *Recipient) { r.Resent = true })
	case *event.Dismissed:
		m.Dismissed = true
		m.updateOrAll(e.Recipients, func(r *Recipient) { r.Dismissed = r.State.HasFailed() })
	}
}

// setHeld begins or ends the hold of the whole message.
func (m *Message) setHeld(held bool) {
	if m.held != held {
		m.held = held
		m.updateOrAll(nil, func(*Recipient) {})
	}
}

// release ends the hold of the message, of some recipients, or both.
func (m *Message) release(e *event.Released) {
	if e.Exempt && m.held { // the other recipients take over the hold
		m.held = false
		m.updateOrAll(nil, func(r *Recipient) { r.held = true })
	}
	if len(e.Recipients) == 0 {
		m.setHeld(false)
	}
	if len(e.Recipients) > 0 || !e.KeepRecipientHolds {
		m.updateOrAll(e.Recipients, func(r *Recipient) { r.held = false })
	}
}

// stop completes the recipient if it is queued.
func (r *Recipient) stop(s State) {
	if r.State.IsQueued() {
		r.State = s
	}
}

// edit removes, replaces and adds recipients. A replacement inherits the hold of the recipient that it replaces.
func (m *Message) edit(e *event.Edited) {
	m.update(e.Drop, func(r *Recipient) { r.stop(Removed) })
	for _, addition := range e.Add {
		added := Recipient{Recipient: addition.Recipient, Source: FromEdit}
		if addition.Replaces > 0 && int(addition.Replaces) <= len(m.Recipients) {
			old := &m.Recipients[addition.Replaces-1]
			old.stop(Expanded)
			old.Replaced = true
			added.Parent = addition.Replaces
			added.held = old.held
		}
		m.add(added)
	}
}
