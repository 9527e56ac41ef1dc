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
	// closed is set if it has left the queue, although its children may not have.
	closed     bool
	matched    bool
	expansions []*event.Expanded
	children   []*recipientNode
	// available indexes the children that have not been matched.
	available map[childKey][]*recipientNode
}

// childKey identifies a recipient among its siblings.
type childKey struct{ address, item string }

// newRecipientTree applies events to an envelope with the given number of recipients.
func newRecipientTree(envelope int, events []event.Event) *recipientTree {
	t := &recipientTree{}
	for range envelope {
		t.nodes = append(t.nodes, &recipientNode{})
	}
	for _, e := range events {
		switch e := e.(type) {
		case *event.Removed:
			t.removed = true
		case *event.Expanded:
			parent := t.at(e.Recipient)
			parent.closed = !e.More
			parent.expansions = append(parent.expansions, e)
			for _, child := range e.Into {
				t.add(parent, child.Recipient, child.Item)
			}
		case *event.Edited:
			for _, n := range e.Drop {
				t.at(n).closed = true
			}
			for _, a := range e.Add {
				parent := &t.root
				if a.Instead > 0 {
					parent = t.at(a.Instead - 1)
					parent.closed = true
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

// complete reports whether the recipient and all that took its place have left the queue.
func (n *recipientNode) complete() bool {
	return n.closed && !slices.ContainsFunc(n.children, func(child *recipientNode) bool { return !child.complete() })
}

// take marks the first unmatched child with an address and item as matched, and returns it or nil.
func (n *recipientNode) take(address mail.Address, item string) *recipientNode {
	key := childKey{address.Key(), item}
	candidates := n.available[key]
	if len(candidates) == 0 {
		return nil
	}
	n.available[key] = candidates[1:]
	candidates[0].matched = true
	return candidates[0]
}

// unmatched returns the children that take has not returned.
func (n *recipientNode) unmatched() []*recipientNode {
	return slices.DeleteFunc(slices.Clone(n.children), func(child *recipientNode) bool { return child.matched })
}
