package queue

import (
	"errors"
	"fmt"
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// maxEditChanges is how many recipients one edit may name.
	maxEditChanges = 1000
	// maxRecipientsAfterEdit limits a message's total recipients.
	maxRecipientsAfterEdit = 250_000
)

// ErrRefused means that the edit does not apply to the message. The wrapping error gives the reason.
var ErrRefused = errors.New("the recipients were not changed")

// RecipientEdit is an operator's requested change to the recipients.
type RecipientEdit struct {
	// Drop lists queued recipients to remove without a DSN.
	Drop []mail.Address
	// Add lists additional recipients.
	Add []mail.Address
	// Replace lists recipients whose mail goes to another address.
	Replace []Replacement
	// WithoutCopies treats blind copies as if they were not recipients.
	WithoutCopies bool
}

// Replacement is an address in the place of another.
type Replacement struct{ Old, New mail.Address }

// Size returns the number of requested changes.
func (req *RecipientEdit) Size() int { return len(req.Drop) + len(req.Add) + len(req.Replace) }

// planEdit returns the event that applies the changes to m, or nil if nothing remains to be done. On a retry,
// countBefore is the recipient count at the first try, so that changes are not repeated; otherwise it is 0. Errors
// wrap ErrRefused.
func planEdit(m *state.Message, req *RecipientEdit, countBefore int) (*event.Edited, error) {
	switch n := req.Size(); {
	case n == 0:
		return nil, fmt.Errorf("%w: specify recipients to drop, add or replace", ErrRefused)
	case n > maxEditChanges:
		return nil, fmt.Errorf("%w: %d recipients were specified, but the limit is %d", ErrRefused, n, maxEditChanges)
	case len(m.Recipients)+n > maxRecipientsAfterEdit:
		return nil, fmt.Errorf("%w: a message can have at most %d recipients", ErrRefused, maxRecipientsAfterEdit)
	}
	p := editPlanner{
		m: m, countBefore: countBefore, queued: map[string][]uint32{}, used: map[uint32]bool{}, leaving: map[string]bool{},
		delivered: map[string]bool{}, edited: event.Edited{ExpectedCount: uint32(len(m.Recipients))},
	}
	for i := range m.Recipients {
		switch r := &m.Recipients[i]; {
		case r.Item != "", r.Copy && req.WithoutCopies:
		case r.Phase.IsQueued():
			p.queued[r.Address.Key()] = append(p.queued[r.Address.Key()], uint32(i))
		case r.Phase == state.Delivered:
			p.delivered[r.Address.Key()] = true
		}
	}
	if len(p.queued) == 0 && req.WithoutCopies && countBefore == 0 {
		return nil, fmt.Errorf("%w: the message has no queued recipient", ErrRefused)
	}
	for _, r := range req.Replace {
		p.leaving[r.Old.Key()] = true
	}
	for _, a := range req.Drop {
		p.leaving[a.Key()] = true
		if err := p.drop(a); err != nil {
			return nil, err
		}
	}
	for _, r := range req.Replace {
		if err := p.replace(r); err != nil {
			return nil, err
		}
	}
	for _, a := range req.Add {
		p.add(a)
	}
	if len(p.edited.Drop)+len(p.edited.Add) == 0 {
		return nil, nil
	}
	return &p.edited, nil
}

// AddedToQuarantine is the reason for the hold of a recipient that was added while a policy rule held others. Its
// release needs the same privilege as theirs.
const AddedToQuarantine = "added to a message that a policy rule holds"

// withHold returns an edit of m, followed by a hold of the recipients that it adds if a policy rule holds any of the
// others, or an operator holds each of them. A hold of the whole message needs no such event, and a replacement
// inherits its hold.
func withHold(m *state.Message, e *event.Edited) []event.Event {
	hold := &event.Held{By: e.By}
	for i := range e.Add {
		if e.Add[i].Replaces == 0 {
			hold.Recipients = append(hold.Recipients, e.ExpectedCount+uint32(i))
		}
	}
	isHeld := func(r state.Recipient) bool { return r.Phase.IsQueued() && r.Hold != nil }
	isFree := func(r state.Recipient) bool { return !r.Copy && isQueuedWithoutHold(&r) }
	switch {
	case slices.ContainsFunc(m.Recipients, func(r state.Recipient) bool { return isQuarantined(&r) }):
		hold.Reason = AddedToQuarantine
	case slices.ContainsFunc(m.Recipients, isHeld) && !slices.ContainsFunc(m.Recipients, isFree):
		hold.Reason = "added to a held message"
	}
	if len(hold.Recipients) == 0 || hold.Reason == "" {
		return []event.Event{e}
	}
	return []event.Event{e, hold}
}

// isQuarantined reports whether a policy rule holds the recipient, or held others when it was added.
func isQuarantined(r *state.Recipient) bool {
	return r.IsQuarantined() || (r.Phase == state.Held && r.Hold.Reason == AddedToQuarantine)
}

// editPlanner builds an Edited event.
type editPlanner struct {
	m           *state.Message
	countBefore int
	// queued indexes the queued recipients by address, which aliases can repeat. used marks those already named.
	queued map[string][]uint32
	used   map[uint32]bool
	// leaving holds the addresses that the edit drops or replaces.
	leaving map[string]bool
	// delivered holds the addresses that already have the message.
	delivered map[string]bool
	edited    event.Edited
}

// find returns the queued recipients with an address, and marks them as used so that an edit cannot name them twice.
// Finding none is an error, except on a retry.
func (p *editPlanner) find(a mail.Address) ([]uint32, error) {
	found := p.queued[a.Key()]
	if len(found) == 0 && p.countBefore == 0 {
		return nil, fmt.Errorf("%w: <%s> is not a queued recipient of this message", ErrRefused, a)
	}
	for _, n := range found {
		if p.used[n] {
			return nil, fmt.Errorf("%w: <%s> was specified twice", ErrRefused, a)
		}
		p.used[n] = true
	}
	return found, nil
}

// drop removes the queued recipients with an address.
func (p *editPlanner) drop(a mail.Address) error {
	found, err := p.find(a)
	p.edited.Drop = append(p.edited.Drop, found...)
	return err
}

// replace substitutes an address, keeping the DSN parameters and the original recipient (RFC 3461, section
// 5.2.1). If the new address has the message or gets it anyway, the old one is merely dropped.
func (p *editPlanner) replace(r Replacement) error {
	found, err := p.find(r.Old)
	if err != nil {
		return err
	}
	for _, n := range found {
		of := p.m.Recipients[n].Recipient
		if p.m.Recipients[n].Phase == state.InFlight {
			return fmt.Errorf("%w: delivery to <%s> is in progress; hold the message, wait for the attempt to finish, then try again", ErrRefused, r.Old)
		}
		if p.receives(r.New) || p.delivered[r.New.Key()] {
			p.edited.Drop = append(p.edited.Drop, n)
			continue
		}
		if of.Original == "" && of.Address.IsASCII() {
			of.Original = "rfc822;" + of.Address.String()
		}
		of.Address = r.New
		p.edited.Add = append(p.edited.Add, event.Addition{Recipient: of, Replaces: n + 1})
	}
	return nil
}

// receives reports whether an address stays queued, or has been added by the edit.
func (p *editPlanner) receives(a mail.Address) bool {
	return (len(p.queued[a.Key()]) > 0 && !p.leaving[a.Key()]) ||
		slices.ContainsFunc(p.edited.Add, func(added event.Addition) bool { return added.Address.Key() == a.Key() })
}

// add adds a recipient unless it is already queued. A completed recipient gets another copy, as requested.
func (p *editPlanner) add(a mail.Address) {
	if p.receives(a) {
		return
	}
	for i := p.countBefore; p.countBefore > 0 && i < len(p.m.Recipients); i++ {
		if p.m.Recipients[i].Address.Key() == a.Key() {
			return
		}
	}
	// The sender did not name this recipient and gets no DSN about it.
	p.edited.Add = append(p.edited.Add, event.Addition{Address: a, Notify: mail.NotifyNever})
}
