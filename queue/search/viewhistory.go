package search

import (
	"slices"

	"quorumta/queue/event"
)

// hideInHistory replaces v.History, which starts with a, with its visible part.
func (v *View) hideInHistory(a *event.Accepted) {
	stored := v.History
	v.History = nil
	v.records = slices.Repeat([]int{hidden}, len(stored))
	if a.IsOnlyCopies() {
		return
	}
	f := historyFilter{numbers: v.recipients, attempts: map[uint32]uint32{}, queued: map[uint32]bool{}}
	for i, record := range stored {
		record.Event = f.convert(record.Event)
		if record.Event != nil {
			v.records[i] = len(v.History)
			v.History = append(v.History, record)
		}
	}
	if v.Message != nil {
		counted := *v.Message
		counted.Attempts = uint32(len(f.attempts))
		v.Message = &counted
	}
}

// historyFilter converts the events of one history, in order, to those of its view.
type historyFilter struct {
	numbers numbering
	// attempts maps the numbers of the attempts with visible recipients to consecutive ones.
	attempts map[uint32]uint32
	// queued holds the visible recipients that have not completed.
	queued map[uint32]bool
	// next is the stored index of the next recipient that an event adds.
	next uint32
}

// convert returns the visible form of an event, or nil if it has none. It does not modify ev.
func (f *historyFilter) convert(ev event.Event) event.Event {
	switch e := ev.(type) {
	case *event.Accepted:
		for range e.Envelope.Recipients {
			f.add()
		}
		return acceptedWithoutCopies(e)
	case *event.Expanded:
		return f.convertExpansion(*e)
	case *event.Edited:
		return f.convertEdit(*e)
	case *event.Claimed:
		c := *e
		if len(f.numbers.all(c.Recipients)) > 0 {
			f.attempts[c.Number] = uint32(len(f.attempts) + 1)
		}
		return f.inAttempt(&c, &c.Recipients, &c.Number)
	case *event.Returned:
		c := *e
		return f.inAttempt(&c, &c.Recipients, &c.Number)
	case *event.InDoubt:
		c := *e
		return f.inAttempt(&c, &c.Recipients, &c.Number)
	case *event.Deferred:
		c := *e
		return f.inAttempt(&c, &c.Recipients, &c.Attempt.Number)
	case *event.Delivered:
		c := *e
		f.complete(f.numbers.all(c.Recipients))
		return f.inAttempt(&c, &c.Recipients, &c.Attempt.Number)
	case *event.Failed:
		c := *e
		f.complete(f.numbers.all(c.Recipients))
		return f.inAttempt(&c, &c.Recipients, &c.Attempt.Number)
	case *event.Expired:
		c := *e
		f.complete(f.numbers.all(c.Recipients))
		return f.inAttempt(&c, &c.Recipients, &c.Attempt.Number)
	case *event.Warned:
		c := *e
		return f.about(&c, &c.Recipients)
	case *event.Resent:
		c := *e
		return f.about(&c, &c.Recipients)
	case *event.Dismissed:
		c := *e
		return f.about(&c, &c.Recipients)
	case *event.ComplaintReceived:
		c := *e
		return f.about(&c, &c.Recipients)
	case *event.BounceReceived:
		c := *e
		index, visible := f.numbers.of(c.Recipient)
		if !visible {
			return nil
		}
		c.Recipient = index
		return &c
	}
	return f.convertAction(ev)
}

// convertAction returns the visible form of an operator's action on queued recipients, or nil.
func (f *historyFilter) convertAction(ev event.Event) event.Event {
	if len(f.queued) == 0 {
		return nil
	}
	switch e := ev.(type) {
	case *event.Held:
		c := *e
		return f.action(&c, &c.Recipients)
	case *event.Released:
		c := *e
		return f.action(&c, &c.Recipients)
	case *event.Retried:
		c := *e
		return f.action(&c, &c.Recipients)
	case *event.Rerouted:
		c := *e
		return f.action(&c, &c.Recipients)
	case *event.Bounced:
		c := *e
		visible := f.action(&c, &c.Recipients)
		f.complete(c.Recipients)
		if visible != nil && len(c.Recipients) == 0 {
			clear(f.queued)
		}
		return visible
	case *event.Removed:
		clear(f.queued)
	}
	return ev
}

// about renumbers the recipients of e, and returns e unless it names only hidden ones.
func (f *historyFilter) about(e event.Event, recipients *[]uint32) event.Event {
	if len(*recipients) == 0 {
		return e
	}
	*recipients = f.numbers.all(*recipients)
	if len(*recipients) == 0 {
		return nil
	}
	return e
}

// inAttempt is like about, and also renumbers the attempt.
func (f *historyFilter) inAttempt(e event.Event, recipients *[]uint32, number *uint32) event.Event {
	*number = f.attempts[*number]
	return f.about(e, recipients)
}

// action is like about, but an action on all visible recipients becomes one on the whole message.
func (f *historyFilter) action(e event.Event, recipients *[]uint32) event.Event {
	e = f.about(e, recipients)
	if len(*recipients) == len(f.queued) {
		*recipients = nil
	}
	return e
}

// add reports whether the next stored recipient is visible, and has an index of its own.
func (f *historyFilter) add() bool {
	index, visible := f.numbers.of(f.next)
	f.next++
	if !visible || f.queued[index] {
		return false
	}
	f.queued[index] = true
	return true
}

// complete notes that visible recipients have left the queue.
func (f *historyFilter) complete(recipients []uint32) {
	for _, n := range recipients {
		delete(f.queued, n)
	}
}

// convertExpansion returns the visible form of an expansion, or nil if it only adds copies.
func (f *historyFilter) convertExpansion(e event.Expanded) event.Event {
	children := e.Into
	e.Into = nil
	continues := e.More
	for _, child := range children {
		if f.add() {
			e.Into = append(e.Into, child)
		} else if child.Apart {
			continues = true
		}
	}
	index, visible := f.numbers.of(e.Recipient)
	if !visible || (continues && len(e.Into) == 0) {
		return nil
	}
	if !e.More {
		delete(f.queued, index)
	}
	if len(e.Into) == 0 && !e.Nobody { // the message already had the recipient itself
		return &event.Expanded{Recipient: index, Nobody: true}
	}
	e.Recipient = index
	return &e
}

// convertEdit returns the visible form of an edit, or nil if it concerns only copies.
func (f *historyFilter) convertEdit(e event.Edited) event.Event {
	e.Drop = f.numbers.all(e.Drop)
	f.complete(e.Drop)
	additions := e.Add
	e.Add = nil
	for _, added := range additions {
		if !f.add() {
			continue
		}
		added.Instead = f.numbers.parent(added.Instead)
		if added.Instead > 0 {
			delete(f.queued, added.Instead-1)
		}
		e.Add = append(e.Add, added)
	}
	switch {
	case len(e.Drop)+len(e.Add) == 0:
		return nil
	case e.Removal && len(f.queued) == 0:
		return &event.Removed{By: e.By, Why: e.Why}
	}
	return &e
}
