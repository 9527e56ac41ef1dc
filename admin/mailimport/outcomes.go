package mailimport

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// importActor is recorded on the events that an import adds to a message.
const importActor = "queue import"

// outcomeEvents returns the events of a history that complete or change recipients, without their details. The failures of the
// unreported recipients are left out.
func outcomeEvents(history []state.Record, unreported []uint32) (events []event.Event) {
	isUnreported := map[uint32]bool{}
	for _, n := range unreported {
		isUnreported[n] = true
	}
	dropFailed := func(recipients []uint32) {
		if drop := slices.DeleteFunc(slices.Clone(recipients), func(n uint32) bool { return isUnreported[n] }); len(drop) > 0 {
			events = append(events, &event.Edited{Drop: drop})
		}
	}
	for _, record := range history {
		switch e := record.Event.(type) {
		case *event.Delivered:
			events = append(events, &event.Edited{Drop: e.Recipients})
		case *event.Failed:
			dropFailed(e.Recipients)
		case *event.Expired:
			dropFailed(e.Recipients)
		case *event.Expanded, *event.Edited:
			events = append(events, e)
		case *event.Bounced:
			dropFailed(e.Recipients)
			if len(unreported)+len(e.Recipients) == 0 {
				events = append(events, &event.Removed{})
			}
		case *event.Removed:
			// If a withdrawal was never committed, another leader may have acknowledged the message.
			if !e.Withdrawn {
				events = append(events, &event.Removed{})
			}
		}
	}
	return events
}

// MergeOutcomes updates the recipients of m with the events that outcomeEvents returned for another copy. It returns the events
// that make the same change in a queue, or nil if m has nothing to learn.
//
// The copies share an envelope, but may have expanded aliases in different orders. Recipients are therefore matched
// by their ancestors and address, and one without a match stays queued. Outcomes are not repeated, because they
// would be logged and reported to applications again; the recipients are dropped instead.
func MergeOutcomes(m *state.Message, events []event.Event) []event.Event {
	other := newRecipientTree(len(m.Accepted.Envelope.Recipients), events)
	x := outcomeMerger{m: m, other: other, hasChildren: map[int]bool{}}
	for n, r := range m.Recipients {
		x.hasChildren[int(r.Parent)-1] = true
		x.match(n)
	}
	if !other.removed {
		x.add(0, other.root.unmatchedChildren())
	}
	var drop []uint32
	for n := 0; n < len(m.Recipients); n++ { // expansions append recipients
		counterpart := x.matches[n]
		if !m.Recipients[n].Phase.IsQueued() {
			continue
		}
		switch {
		case other.removed, counterpart != nil && counterpart.isComplete():
			m.Recipients[n].Complete(state.Removed)
			drop = append(drop, uint32(n))
		case counterpart != nil && !x.hasChildren[n]:
			x.expand(n, counterpart)
		}
	}
	if len(drop) > 0 {
		x.changes = append(x.changes, &event.Edited{
			By: importActor, Reason: "delivered, failed or removed according to an imported directory", Drop: drop, ExpectedCount: uint32(len(m.Recipients)),
		})
	}
	return x.changes
}

// outcomeMerger holds the state of MergeOutcomes.
type outcomeMerger struct {
	m     *state.Message
	other *recipientTree
	// matches holds the counterpart of each recipient of m, or nil.
	matches     []*recipientNode
	hasChildren map[int]bool
	changes     []event.Event
}

// match finds the counterpart of recipient n. Those of all earlier recipients must be known.
func (x *outcomeMerger) match(n int) {
	r := &x.m.Recipients[n]
	var counterpart *recipientNode
	switch {
	case n < len(x.m.Accepted.Envelope.Recipients):
		counterpart = x.other.nodes[n]
	case r.Parent == 0:
		counterpart = x.other.root.matchChild(r.Address, r.Item)
	case x.matches[r.Parent-1] != nil:
		counterpart = x.matches[r.Parent-1].matchChild(r.Address, r.Item)
	}
	x.matches = append(x.matches, counterpart)
}

// appendRecipient adds a pending recipient to m. parent is 1 + the index of the one that it replaces, or 0.
func (x *outcomeMerger) appendRecipient(r mail.Recipient, item string, parent uint32) {
	x.m.Recipients = append(x.m.Recipients, state.Recipient{Recipient: r, Parent: parent, Item: item})
	x.match(len(x.m.Recipients) - 1)
}

// add repeats an operator's addition of recipients or, if parent is not 0, a replacement.
func (x *outcomeMerger) add(parent uint32, added []*recipientNode) {
	if len(added) == 0 {
		return
	}
	edit := &event.Edited{By: importActor, Reason: "edited according to an imported directory", ExpectedCount: uint32(len(x.m.Recipients))}
	for _, a := range added {
		edit.Add = append(edit.Add, event.Addition{Recipient: a.recipient, Replaces: parent})
		x.appendRecipient(a.recipient, "", parent)
	}
	x.changes = append(x.changes, edit)
}

// expand repeats the expansion or replacement of a recipient, if it had one, so that those of the resulting
// recipients that have completed can be dropped.
func (x *outcomeMerger) expand(n int, counterpart *recipientNode) {
	if x.m.Recipients[n].Phase != state.Pending {
		return
	}
	for _, e := range counterpart.expansions {
		repeated := *e
		repeated.Recipient = uint32(n)
		repeated.ExpectedCount = uint32(len(x.m.Recipients))
		x.changes = append(x.changes, &repeated)
		for _, child := range e.Children {
			x.appendRecipient(child.Recipient, child.Item, uint32(n)+1)
		}
		if !e.More {
			x.m.Recipients[n].Complete(state.Expanded)
		}
	}
	if replacements := counterpart.unmatchedChildren(); len(replacements) > 0 {
		x.add(uint32(n)+1, replacements)
		x.m.Recipients[n].Complete(state.Expanded)
	}
}
