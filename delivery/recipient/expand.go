package recipient

import (
	"fmt"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// maxExpandedRecipients is the maximum number of recipients of a message after expansion.
	maxExpandedRecipients = 250_000
	// maxPartRecipients and maxPartBytes limit the recipients and bytes in one event.
	maxPartRecipients = 500
	maxPartBytes      = 64 << 10
)

// ExpansionEvents holds the events of one expansion, to be committed in order.
type ExpansionEvents struct {
	Parts []*event.Expanded
	// SuccessAction is the action of the success DSN to send with the last part, or "" for none.
	SuccessAction SuccessAction
}

// SuccessAction is the Action of a success DSN (RFC 3464, section 2.3.3).
type SuccessAction string

// ActionDelivered is reported for a mailing list or an empty expansion, and ActionExpanded for an alias with several
// targets.
const (
	ActionDelivered SuccessAction = "delivered"
	ActionExpanded  SuccessAction = "expanded"
)

// Count returns the number of recipients that the expansion adds.
func (f *ExpansionEvents) Count() int {
	n := 0
	for _, part := range f.Parts {
		n += len(part.Children)
	}
	return n
}

// Expand returns the events that expand recipient n of m according to d. It fails if the message would exceed maxExpandedRecipients
// recipients.
func Expand(m *state.Message, n uint32, d *route.Decision) (ExpansionEvents, error) {
	return NewExpansionIndex(m).Expand(n, d)
}

// Expand returns the events that expand recipient n according to d, assuming that all events passed to Apply are
// committed. It fails if the message would exceed maxExpandedRecipients recipients.
func (b *ExpansionIndex) Expand(n uint32, d *route.Decision) (ExpansionEvents, error) {
	x := expansion{index: b, m: b.m, n: n, d: d}
	for i := range d.Children {
		if d.Children[i].Self {
			x.copied = true
		} else {
			x.otherTargets++
		}
	}
	children := x.children()
	if len(x.m.Recipients)-1+len(children) > maxExpandedRecipients { // they replace recipient n
		return ExpansionEvents{}, fmt.Errorf("too many recipients (%d) in the expansion of <%s>: the limit is %d per message",
			len(children), x.m.Recipients[n].Address, maxExpandedRecipients)
	}
	return ExpansionEvents{Parts: x.splitIntoEvents(children), SuccessAction: x.successAction()}, nil
}

// expansion is the working state for expanding one recipient.
type expansion struct {
	index *ExpansionIndex
	m     *state.Message
	n     uint32
	d     *route.Decision
	// otherTargets counts the targets other than the recipient itself. copied is set if the recipient also keeps a
	// copy.
	otherTargets int
	copied       bool
}

// children returns the new recipients, omitting duplicates and those that the message already has.
func (e *expansion) children() []event.Child {
	known := e.index.duplicateFilter(e.n)
	if e.d.Router == event.SandboxStep {
		known = e.index.hasReceiver
	}
	targets := make(map[recipientKey]bool, len(e.d.Children))
	done := doneAddresses(&e.m.Accepted)
	var list []event.Child
	for i := range e.d.Children {
		c := &e.d.Children[i]
		key := newRecipientKey(c.Address, c.Item)
		if targets[key] || known(key) || done[key] {
			continue
		}
		targets[key] = true
		child := event.Child{Item: c.Item, SkipHandling: c.Self,
			Recipient: e.childRecipient(c)}
		child.Copy = e.m.Recipients[e.n].Copy || (e.copied && !c.Self)
		list = append(list, child)
	}
	return list
}

// childRecipient returns the envelope recipient for c, with the DSN parameters that it inherits.
func (e *expansion) childRecipient(c *route.Child) mail.Recipient {
	of := e.m.Recipients[e.n].Recipient
	switch {
	case c.Self:
		return of
	case e.isList() && !e.copied:
		// A mailing list does not inherit the sender's DSN parameters (section 5.2.7.1).
		return mail.Recipient{Address: c.Address}
	case e.copied && e.d.Handling.ErrorsTo != nil:
		return mail.Recipient{Address: c.Address}
	case e.copied:
		// The sender does not know about the copy and gets no DSN for it.
		return mail.Recipient{Address: c.Address, Notify: mail.NotifyNever}
	case e.otherTargets > 1:
		of.Notify = withoutSuccess(of.Notify) // section 5.2.7.3 (c)
	}
	if of.Original == "" && of.Address.IsASCII() {
		// Preserve the address that the sender used (section 5.2.1).
		of.Original = "rfc822;" + of.Address.String()
	}
	of.Address = c.Address
	return of
}

// withoutSuccess removes SUCCESS from n, and returns NotifyNever if nothing remains.
func withoutSuccess(n mail.Notify) mail.Notify {
	if n&mail.NotifySuccess == 0 {
		return n
	}
	n &^= mail.NotifySuccess
	if n == 0 {
		return mail.NotifyNever
	}
	return n
}

// isList reports whether the expansion is a mailing list, that is, it has its own address for bounces.
func (e *expansion) isList() bool { return e.d.Handling.ErrorsTo != nil }

// successAction returns the action of the success DSN for the expanded recipient, or "" for none. An alias
// with a single target passes the request on to that target (section 5.2.7.2).
func (e *expansion) successAction() SuccessAction {
	switch {
	case e.copied || e.m.Recipients[e.n].Notify&mail.NotifySuccess == 0:
		return ""
	case e.isList() || e.otherTargets == 0:
		return ActionDelivered
	case e.otherTargets > 1:
		return ActionExpanded
	}
	return ""
}

// splitIntoEvents distributes children over one or more ActionExpanded events of limited size.
func (e *expansion) splitIntoEvents(children []event.Child) []*event.Expanded {
	count := uint32(len(e.m.Recipients))
	next := func() *event.Expanded {
		return &event.Expanded{Recipient: e.n, Router: e.d.Router, ExpectedCount: count, Handling: e.d.Handling}
	}
	part := next()
	size := 0
	parts := []*event.Expanded{part}
	for _, c := range children {
		bytes := len(c.Address.Local) + len(c.Address.Domain) + len(c.Original) + len(c.Item)
		if len(part.Children) == maxPartRecipients || (size > 0 && size+bytes > maxPartBytes) {
			part.More = true
			count += uint32(len(part.Children))
			part = next()
			size = 0
			parts = append(parts, part)
		}
		part.Children = append(part.Children, c)
		size += bytes
	}
	part.IntentionallyEmpty = len(part.Children) == 0
	switch {
	case e.d.Router == event.SandboxStep:
		part.Effect = event.EffectSandboxed
	case len(e.d.Children) == 0:
		part.Effect = event.EffectDropped
	case part.IntentionallyEmpty:
		part.Effect = event.EffectRedundant
	}
	return parts
}
