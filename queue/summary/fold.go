package summary

import (
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Apply adds the next record of the history. It ignores indexes that are out of range.
func (m *Message) Apply(record state.Record) {
	switch e := record.Event.(type) {
	case *event.Accepted:
		m.accept(e, record.At)
	case *event.Claimed:
		m.update(e.Recipients, func(r *Recipient) {
			r.attempt = e.Number
			r.inFlight = true
		})
	case *event.Returned:
		m.endAttempt(e.Recipients, e.Number, func(r *Recipient) { r.postponedBy = e })
	case *event.InDoubt:
		m.markInDoubt(e)
	case *event.Delivered:
		m.update(e.Recipients, func(r *Recipient) { r.deliver(Outcome{Attempt: &e.Attempt, At: record.At}) })
	case *event.Deferred:
		m.endAttempt(e.Recipients, e.Attempt.Number, func(r *Recipient) {
			r.postponedBy = e
			if e.Error != event.ErrorNone {
				r.addOutcome(Due, Outcome{&e.Attempt, e.Error, record.At})
			}
		})
	case *event.Failed:
		m.endAttempt(e.Recipients, e.Attempt.Number, func(r *Recipient) { r.addOutcome(Failed, Outcome{&e.Attempt, e.Error, record.At}) })
	case *event.Expired:
		m.endAttempt(e.Recipients, e.Attempt.Number, func(r *Recipient) { r.addOutcome(Expired, Outcome{&e.Attempt, e.Error, record.At}) })
	case *event.BounceReceived:
		m.receiveBounce(e, record.At)
	case *event.Expanded:
		m.expand(e)
	default:
		m.applyAction(record.Event)
	}
}

// accept adds the recipients of the envelope, and holds those that a policy rule has put on hold.
func (m *Message) accept(e *event.Accepted, at time.Time) {
	m.Accepted = e
	m.AcceptedAt = at
	m.SandboxMailbox = e.Sandbox.To
	m.Recipients = make([]Recipient, len(e.Envelope.Recipients))
	for n := range m.Recipients {
		m.Recipients[n] = Recipient{Recipient: e.Envelope.Recipients[n], State: Due}
	}
	for i := range e.PolicyActions {
		if action := &e.PolicyActions[i]; action.Hold {
			m.updateOrAll(action.Recipients, func(r *Recipient) { r.held = true })
		}
	}
}

// endAttempt ends an attempt for those of the recipients that are in it, and calls record for the queued ones. An event
// is stored whole even if it was stale for some of its recipients.
func (m *Message) endAttempt(recipients []uint32, number uint32, record func(*Recipient)) {
	m.update(recipients, func(r *Recipient) {
		if !r.isInAttempt(number) {
			return
		}
		r.inFlight = false
		if r.State.IsQueued() {
			record(r)
		}
	})
}

// isInAttempt reports whether an outcome of the given attempt concerns the recipient. Number 0 is for the pending ones.
func (r *Recipient) isInAttempt(number uint32) bool {
	if number == 0 {
		return !r.inFlight && !r.held
	}
	return r.attempt == 0 || (r.inFlight && r.attempt == number) // a reader of new events may have missed the claim
}

// addOutcome counts an attempt, and moves the recipient to a state.
func (r *Recipient) addOutcome(s State, o Outcome) {
	r.State = s
	r.Tries++
	r.inDoubt = r.inDoubt && o.Attempt.Number == 0 // without a number, it has the details of the attempt in doubt
	r.Last = o
}

// markInDoubt notes that recipients may have a copy that no Delivered event records.
func (m *Message) markInDoubt(e *event.InDoubt) {
	doubt := func(r *Recipient) {
		r.Doubt = e
		r.doubts++
		r.inDoubt = true
	}
	if e.Withdrawn {
		m.update(e.Recipients, doubt)
		return
	}
	m.update(e.Recipients, func(r *Recipient) {
		if r.isInAttempt(e.Number) {
			r.inFlight = false
			doubt(r)
		}
	})
	if e.Hold {
		m.setHeld(true)
	}
}

// deliver completes a queued recipient, or one that an operator has stopped during the attempt.
func (r *Recipient) deliver(o Outcome) {
	if !r.State.IsQueued() && !r.wasStopped() {
		return
	}
	if r.doubts == 1 && r.Doubt.Number == o.Attempt.Number && !r.inFlight { // the reply was only late
		r.Doubt = nil
	}
	r.inFlight = false
	switch {
	case o.Attempt.IsDiscard():
		r.addOutcome(Dropped, o)
	case r.bounceReceived:
		r.addOutcome(Bounced, r.Last)
		r.AfterDelivery = true
	default:
		r.addOutcome(Delivered, o)
	}
}

// receiveBounce notes a DSN about a recipient.
func (m *Message) receiveBounce(e *event.BounceReceived, at time.Time) {
	m.update([]uint32{e.Recipient}, func(r *Recipient) {
		r.bounceReceived = true
		r.Last = Outcome{Attempt: &event.Attempt{Host: e.Source.Reporter, Reply: e.Reply}, At: at}
		if r.State == Delivered {
			r.State = Bounced
			r.AfterDelivery = true
		}
	})
}

// expand adds the recipients that a router or a sandbox has put in the place of another.
func (m *Message) expand(e *event.Expanded) {
	if int(e.Recipient) >= len(m.Recipients) {
		return
	}
	r := &m.Recipients[e.Recipient]
	r.Expansion = e
	source := FromAlias
	switch {
	case e.Router == event.SandboxStep:
		source = FromSandbox
		r.State = Sandboxed
		if len(e.Children) > 0 {
			m.SandboxMailbox = e.Children[0].Address
		}
	case e.More:
	case e.Effect == event.EffectDropped, IsDrop(e) && len(r.Children) == 0:
		r.State = Dropped
	default:
		r.State = Expanded
	}
	caught := r.Caught || source == FromSandbox
	for _, child := range e.Children {
		m.add(Recipient{Child: child, Source: source, Parent: e.Recipient + 1, Caught: caught})
	}
}

// add appends a queued recipient, whose parent must exist if it has one.
func (m *Message) add(r Recipient) {
	n := uint32(len(m.Recipients))
	if r.Parent > 0 {
		parent := &m.Recipients[r.Parent-1]
		parent.Children = append(parent.Children, n)
	}
	m.Recipients = append(m.Recipients, r)
	m.update([]uint32{n}, func(r *Recipient) { r.State = Due })
}

// update calls change for each of the given recipients, and then derives the states of those that are queued.
func (m *Message) update(recipients []uint32, change func(*Recipient)) {
	for _, n := range recipients {
		if int(n) < len(m.Recipients) {
			change(&m.Recipients[n])
			m.deriveState(&m.Recipients[n])
		}
	}
}

// updateOrAll is like update, but an empty list stands for all recipients.
func (m *Message) updateOrAll(recipients []uint32, change func(*Recipient)) {
	m.update(recipients, change)
	if len(recipients) > 0 {
		return
	}
	for n := range m.Recipients {
		change(&m.Recipients[n])
		m.deriveState(&m.Recipients[n])
	}
}

// deriveState sets the state of a queued recipient from its holds, its attempt and its doubt.
func (m *Message) deriveState(r *Recipient) {
	switch {
	case !r.State.IsQueued():
	case m.held, r.held && !r.inFlight:
		r.State = Held
	case r.inFlight:
		r.State = Sending
	case r.inDoubt:
		r.State = InDoubt
	default:
		r.State = Due
	}
}
