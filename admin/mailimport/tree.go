package mailimport

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
)

// recipientTree holds the recipients of one copy of a message.
type recipientTree struct {
	// nodes lists them by their index in that copy. The envelope comes first.
	nodes []*recipientNode
	// root is the parent of those that an operator added.
	root recipientNode
	// removed is set if the whole message was removed or bounced.
	removed bool
}

// recipientNode is a recipient and those that took its place.
type recipientNode struct {
	recipient mail.Recipient
	// completed is set if it has left the queue, although its children may not have.
	completed  bool
	matched    bool
	expansions []*event.Expanded
	children   []*recipientNode
	// available indexes the children that have not been matched.
	available map[childKey][]*recipientNode
}

// childKey identifies a recipient among its siblings.
type childKey struct{ address, item string }

// newRecipientTree applies events to an envelope with the given number of recipients.
func newRecipientTree(envelopeCount int, events []event.Event) *recipientTree {
	t := &recipientTree{}
	for range envelopeCount {
		t.nodes = append(t.nodes, &recipientNode{})
	}
	for _, e := range events {
		switch e := e.(type) {
		case *event.Removed:
			t.removed = true
		case *event.Expanded:
			parent := t.at(e.Recipient)
			parent.completed = !e.More
			parent.expansions = append(parent.expansions, e)
			for _, child := range e.Children {
				t.add(parent, child.Recipient, child.Item)
			}
		case *event.Edited:
			for _, n := range e.Drop {
				t.at(n).completed = true
			}
			for _, a := range e.Add {
				parent := &t.root
				// Replaces is the replaced recipient's index plus 1, or 0.
				if a.Replaces > 0 {
					parent = t.at(a.Replaces - 1)
					parent.completed = true
				}
				t.add(parent, a.Recipient, "")
			}
		}
	}
	return t
}

// at returns recipient n. If a partial history lacks it, the result is not part of the tree.
func (t *recipientTree) at(n uint32) *recipientNode {
	if int(n) < len(t.nodes) {
		return t.nodes[n]
	}
	return &recipientNode{}
}

// add appends a recipient.
func (t *recipientTree) add(parent *recipientNode, r mail.Recipient, item string) {
	child := &recipientNode{recipient: r}
	t.nodes = append(t.nodes, child)
	parent.children = append(parent.children, child)
	if parent.available == nil {
		parent.available = map[childKey][]*recipientNode{}
	}
	key := childKey{r.Address.Key(), item}
	parent.available[key] = append(parent.available[key], child)
}

// isComplete reports whether the recipient and all that took its place have left the queue.
func (n *recipientNode) isComplete() bool {
	return n.completed && !slices.ContainsFunc(n.children, func(child *recipientNode) bool { return !child.isComplete() })
}

// matchChild marks the first unmatched child with an address and item as matched, and returns it or nil.
func (n *recipientNode) matchChild(address mail.Address, item string) *recipientNode {
	key := childKey{address.Key(), item}
	candidates := n.available[key]
	if len(candidates) == 0 {
		return nil
	}
	n.available[key] = candidates[1:]
	candidates[0].matched = true
	return candidates[0]
}

// unmatchedChildren returns the children that take has not returned.
func (n *recipientNode) unmatchedChildren() []*recipientNode {
	return slices.DeleteFunc(slices.Clone(n.children), func(child *recipientNode) bool { return child.matched })
}
