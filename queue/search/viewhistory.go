package search

import (
	"slices"

	"quorumta/queue/event"
)

// hideInHistory replaces v.History, which starts with a, with its visible part.
func (v *View) hideInHistory(a *event.Accepted) {
	stored := v.History
	v.History = nil
	v.records = slices.Repeat([]int{hiddenIndex}, len(stored))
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
	numbers visibleIndexes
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
			f.addRecipient()
		}
		return acceptedWithoutCopies(e)
	case *event.Expanded:
		return f.convertExpansion(*e)
	case *event.Edited:
		return f.convertEdit(*e)
	case *event.Claimed:
		c := *e
		if len(f.numbers.lookupAll(c.Recipients)) > 0 {
			f.attempts[c.Number] = uint32(len(f.attempts) + 1)
		}
		return f.renumberAttempt(&c, &c.Recipients, &c.Number)
	case *event.Returned:
		c := *e
		return f.renumberAttempt(&c, &c.Recipients, &c.Number)
	case *event.InDoubt:
		c := *e
		return f.renumberAttempt(&c, &c.Recipients, &c.Number)
	case *event.Deferred:
		c := *e
		return f.renumberAttempt(&c, &c.Recipients, &c.Attempt.Number)
	case *event.Delivered:
		c := *e
		f.complete(f.numbers.lookupAll(c.Recipients))
		return f.renumberAttempt(&c, &c.Recipients, &c.Attempt.Number)
	case *event.Failed:
		c := *e
		f.complete(f.numbers.lookupAll(c.Recipients))
		return f.renumberAttempt(&c, &c.Recipients, &c.Attempt.Number)
	case *event.Expired:
		c := *e
		f.complete(f.numbers.lookupAll(c.Recipients))
		return f.renumberAttempt(&c, &c.Recipients, &c.Attempt.Number)
	case *event.Warned:
		c := *e
		return f.renumberRecipients(&c, &c.Recipients)
	case *event.Resent:
		c := *e
		return f.renumberRecipients(&c, &c.Recipients)
	case *event.Dismissed:
		c := *e
		return f.renumberRecipients(&c, &c.Recipients)
	case *event.ComplaintReceived:
		c := *e
		return f.renumberRecipients(&c, &c.Recipients)
	case *event.BounceReceived:
		c := *e
		index, visible := f.numbers.lookup(c.Recipient)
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
		return f.renumberAction(&c, &c.Recipients)
	case *event.Released:
		c := *e
		return f.renumberAction(&c, &c.Recipients)
	case *event.Retried:
		c := *e
		return f.renumberAction(&c, &c.Recipients)
	case *event.Rerouted:
		c := *e
		return f.renumberAction(&c, &c.Recipients)
	case *event.Bounced:
		c := *e
		visible := f.renumberAction(&c, &c.Recipients)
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

// renumberRecipients renumbers the recipients of e, and returns e unless it names only hidden ones.
func (f *historyFilter) renumberRecipients(e event.Event, recipients *[]uint32) event.Event {
	if len(*recipients) == 0 {
		return e
	}
	*recipients = f.numbers.lookupAll(*recipients)
	if len(*recipients) == 0 {
		return nil
	}
	return e
}

// renumberAttempt is like renumberRecipients, and also renumbers the attempt.
func (f *historyFilter) renumberAttempt(e event.Event, recipients *[]uint32, number *uint32) event.Event {
	*number = f.attempts[*number]
	return f.renumberRecipients(e, recipients)
}

// renumberAction is like renumberRecipients, but an action on all visible recipients becomes one on the whole message.
func (f *historyFilter) renumberAction(e event.Event, recipients *[]uint32) event.Event {
	e = f.renumberRecipients(e, recipients)
	if len(*recipients) == len(f.queued) {
		*recipients = nil
	}
	return e
}

// addRecipient reports whether the next stored recipient is visible, and has an index of its own.
func (f *historyFilter) addRecipient() bool {
	index, visible := f.numbers.lookup(f.next)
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
	children := e.Children
	e.Children = nil
	continues := e.More
	for _, child := range children {
		if f.addRecipient() {
			e.Children = append(e.Children, child)
		} else if child.SkipHandling {
			continues = true
		}
	}
	index, visible := f.numbers.lookup(e.Recipient)
	if !visible || (continues && len(e.Children) == 0) {
		return nil
	}
	if !e.More {
		delete(f.queued, index)
	}
	if len(e.Children) == 0 && !e.IntentionallyEmpty { // the message already had the recipient itself
		return &event.Expanded{Recipient: index, IntentionallyEmpty: true, Effect: event.EffectRedundant}
	}
	e.Recipient = index
	return &e
}

// convertEdit returns the visible form of an edit, or nil if it concerns only copies.
func (f *historyFilter) convertEdit(e event.Edited) event.Event {
	e.Drop = f.numbers.lookupAll(e.Drop)
	f.complete(e.Drop)
	additions := e.Add
	e.Add = nil
	for _, added := range additions {
		if !f.addRecipient() {
			continue
		}
		added.Replaces = f.numbers.parent(added.Replaces)
		if added.Replaces > 0 {
			delete(f.queued, added.Replaces-1)
		}
		e.Add = append(e.Add, added)
	}
	switch {
	case len(e.Drop)+len(e.Add) == 0:
		return nil
	case e.Removal && len(f.queued) == 0:
		return &event.Removed{By: e.By, Reason: e.Reason}
	}
	return &e
}
