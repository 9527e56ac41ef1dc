package search

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// This file defines the state of a recipient. Searches, selections, the admin API, the HTTP API and the web UI
// all take it from here.

// Expanded is the state of a recipient that an alias or an edit has replaced. Searches test its replacements
// instead.
const Expanded = "expanded"

// finalStates maps the phases of completed recipients to their states.
var finalStates = map[state.Phase]string{
	state.Delivered: syntax.Delivered, state.Failed: syntax.Failed, state.Expired: syntax.Expired,
	state.Bounced: syntax.Bounced, state.Removed: syntax.Removed, state.Expanded: Expanded,
}

// StateOf returns the state of recipient n of a queued message at now. It never returns syntax.InDoubt, which
// only the history records.
func StateOf(m *state.Message, n int, now time.Time) string {
	switch r := &m.Recipients[n]; {
	case !r.Phase.IsQueued():
		return finalStates[r.Phase]
	case m.Held, m.Suspended, r.Phase == state.Held:
		return syntax.Held
	case r.Phase == state.InFlight:
		return syntax.Sending
	case r.Due.After(now):
		return syntax.Deferred
	}
	return syntax.Due
}

// Recipient is a recipient of a queued or completed message.
type Recipient struct {
	// State is one of syntax.States, or Expanded.
	State string
	// Parent is 1 plus the index of the recipient that this one replaced, or 0 for none.
	Parent uint32
	// Tries counts the attempts that have a result, including the one that completed the recipient.
	Tries int
	// Last is the latest of them, or the DSN that arrived afterward. Error is its kind of error.
	Last  event.Attempt
	Error event.ErrorKind
	// AfterDelivery is set if the state is syntax.Bounced because a DSN arrived.
	AfterDelivery bool
	// MayBeDelivered is set if the outcome of an attempt is unknown, although State is neither delivered nor in doubt.
	MayBeDelivered bool
	// Edited is set if an operator has added it, possibly in the place of its parent.
	Edited bool
	// Copy is set for a blind copy that the relay has added.
	Copy bool
}

// Recipients returns the recipients of a message at now, by index. queued is nil if the message has completed.
func Recipients(history []state.Record, queued *state.Message, now time.Time) []Recipient {
	m, ok := summarize(history)
	if !ok {
		return nil
	}
	m.queued = queued
	list := make([]Recipient, len(m.recipients))
	for n := range list {
		p := &m.recipients[n]
		list[n] = Recipient{State: m.stateOf(n, now), Parent: p.parent, Tries: p.tries, Error: p.lastError, Edited: p.edited, Copy: p.isCopy}
		list[n].MayBeDelivered = m.mayBeDelivered(n, now)
		list[n].AfterDelivery = p.bounceReceived && list[n].State == syntax.Bounced
		if p.lastAttempt > 0 {
			list[n].Last = m.attempts[p.lastAttempt-1].Attempt
		}
	}
	return list
}

// recipient is a recipient as the history describes it.
type recipient struct {
	address mail.Address
	phase   state.Phase
	// inDoubt is set if the last attempt may have delivered the message, and reported if a DSN has arrived.
	inDoubt, bounceReceived bool
	// claimed is set while an attempt has no outcome, and doubted once one has ended in doubt.
	claimed, wasInDoubt bool
	// edited is set if an operator has added it, and redirected if one has replaced it.
	edited, redirected bool
	isCopy             bool
	// original is set for recipients of the original envelope, and replaced for those that are a parent.
	original, replaced bool
	// parent is 1 plus the index of the recipient that this one replaced, or 0 for none.
	parent uint32
	// droppedBy is the router that has put no other recipient in its place, if any.
	droppedBy string
	// sandboxed is set if a sandbox has replaced or dropped it, or one of its ancestors.
	sandboxed bool
	// tries counts its attempts, and last is 1 plus the index of the latest one in message.attempts.
	tries, lastAttempt int
	lastError          event.ErrorKind
}

// mayBeDelivered reports whether an attempt may have reached recipient n, although its state at now does not say so.
func (m *message) mayBeDelivered(n int, now time.Time) bool {
	r := &m.recipients[n]
	unknown := r.wasInDoubt || (r.claimed && r.isRemovedOrBounced())
	return unknown && r.phase != state.Delivered && m.stateOf(n, now) != syntax.InDoubt
}

// isRemovedOrBounced reports whether an operator has removed or bounced the recipient.
func (r *recipient) isRemovedOrBounced() bool {
	return r.phase == state.Removed || r.phase == state.Bounced
}

// stateOf returns the state of recipient n at now. While the message is queued, the replicated state takes
// precedence over the history, except for what only the history records.
func (m *message) stateOf(n int, now time.Time) string {
	p := &m.recipients[n]
	name := finalStates[m.recipients[n].phase]
	if m.queued != nil && n < len(m.queued.Recipients) && p.phase != state.Delivered {
		name = StateOf(m.queued, n, now)
	}
	switch {
	case p.bounceReceived && name == syntax.Delivered:
		return syntax.Bounced
	case p.inDoubt && (name == syntax.Due || name == syntax.Deferred):
		return syntax.InDoubt
	}
	return name
}

// matchesState reports whether recipient n matches the value of an "is:" term. A recipient in doubt is also due or
// deferred, and an alias that discards mail counts as delivered.
func (m *message) matchesState(n int, text string, now time.Time) bool {
	switch name := m.stateOf(n, now); name {
	case Expanded:
		return !m.recipients[n].replaced && syntax.MatchesState(syntax.Delivered, text)
	case syntax.InDoubt:
		return syntax.MatchesState(name, text) || StateOf(m.queued, n, now) == text
	default:
		return syntax.MatchesState(name, text)
	}
}

// apply updates the recipients and attempts from one record.
func (m *message) apply(r state.Record) {
	switch e := r.Event.(type) {
	case *event.Claimed:
		m.update(e.Recipients, func(p *recipient) { p.claimed = true })
	case *event.Returned:
		m.update(e.Recipients, func(p *recipient) { p.claimed = false })
	case *event.Dismissed:
		m.dismissed = true
	case *event.Resent:
		m.resent = true
	case *event.InDoubt:
		m.update(e.Recipients, func(p *recipient) { p.wasInDoubt = true })
		m.updateQueued(e.Recipients, func(p *recipient) { p.inDoubt = true })
	case *event.Delivered:
		m.addAttempt(attempt{e.Attempt, e.Recipients, r.At}, state.Delivered, event.ErrorNone)
	case *event.Deferred:
		m.update(e.Recipients, func(p *recipient) { p.claimed = false })
		if e.Error != event.ErrorNone {
			m.addAttempt(attempt{e.Attempt, e.Recipients, r.At}, state.Pending, e.Error)
		}
	case *event.Failed:
		m.addAttempt(attempt{e.Attempt, e.Recipients, r.At}, state.Failed, e.Error)
	case *event.Expired:
		m.addAttempt(attempt{e.Attempt, e.Recipients, r.At}, state.Expired, e.Error)
	case *event.Removed:
		m.finishAll(state.Removed)
	case *event.Bounced:
		if len(e.Recipients) == 0 {
			m.finishAll(state.Bounced)
		}
		m.updateQueued(e.Recipients, func(p *recipient) { p.phase = state.Bounced })
	case *event.BounceReceived:
		m.attempts = append(m.attempts, attempt{event.Attempt{Host: e.Source.Reporter, Reply: e.Reply}, []uint32{e.Recipient}, r.At})
		if int(e.Recipient) < len(m.recipients) {
			m.recipients[e.Recipient].bounceReceived = true
			m.recipients[e.Recipient].lastAttempt = len(m.attempts)
		}
	case *event.Expanded:
		if e.Router == event.SandboxStep {
			m.recordSandbox(e)
		} else if e.IntentionallyEmpty {
			m.updateQueued([]uint32{e.Recipient}, func(p *recipient) { p.droppedBy = e.Router })
		}
		if !e.More {
			m.updateQueued([]uint32{e.Recipient}, func(p *recipient) { p.phase = state.Expanded })
		}
		for i := range e.Children {
			m.addRecipient(e.Children[i].Recipient, e.Recipient+1)
		}
	case *event.Edited:
		m.updateQueued(e.Drop, func(p *recipient) { p.phase = state.Removed })
		for i := range e.Add {
			if e.Add[i].Replaces > 0 {
				m.updateQueued([]uint32{e.Add[i].Replaces - 1}, func(p *recipient) {
					p.phase = state.Expanded
					p.redirected = true
				})
			}
			m.addRecipient(e.Add[i].Recipient, e.Add[i].Replaces)
			m.recipients[len(m.recipients)-1].edited = true
		}
	}
}

// addRecipient appends a recipient that results from an alias or an edit.
func (m *message) addRecipient(r mail.Recipient, parent uint32) {
	added := recipient{address: r.Address, isCopy: r.Copy, parent: parent}
	if parent > 0 && int(parent) <= len(m.recipients) {
		m.recipients[parent-1].replaced = true
		added.sandboxed = m.recipients[parent-1].sandboxed
	}
	m.recipients = append(m.recipients, added)
}

// addAttempt records an attempt and moves its queued recipients to phase. A delivery also counts for those that
// an operator has stopped during the attempt.
func (m *message) addAttempt(a attempt, phase state.Phase, kind event.ErrorKind) {
	m.attempts = append(m.attempts, a)
	m.update(a.recipients, func(p *recipient) {
		p.claimed = false
		if !p.phase.IsQueued() && (phase != state.Delivered || !p.isRemovedOrBounced()) {
			return
		}
		p.phase = phase
		p.inDoubt = false
		p.tries++
		if !p.bounceReceived || phase != state.Delivered { // a DSN can be recorded before the delivery that it reports
			p.lastAttempt = len(m.attempts)
			p.lastError = kind
		}
	})
}

// update calls change for each of the given recipients.
func (m *message) update(numbers []uint32, change func(*recipient)) {
	for _, n := range numbers {
		if int(n) < len(m.recipients) {
			change(&m.recipients[n])
		}
	}
}

// updateQueued calls change for each of the given recipients that is still queued.
func (m *message) updateQueued(numbers []uint32, change func(*recipient)) {
	m.update(numbers, func(p *recipient) {
		if p.phase.IsQueued() {
			change(p)
		}
	})
}

// finishAll moves all queued recipients to phase.
func (m *message) finishAll(phase state.Phase) {
	for i := range m.recipients {
		if m.recipients[i].phase.IsQueued() {
			m.recipients[i].phase = phase
		}
	}
}
