package search

import (
	"slices"

	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// View is a message as a caller sees it. A team or an application sees its mail as if the relay had added no blind
// copies and no journal report: recipients and attempts are renumbered, and the message has completed once only copies
// are queued.
type View struct {
	// History is empty, and Message nil, if the message has only blind copies.
	History []state.Record
	// Message is nil if no visible recipient is queued.
	Message *state.Message

	// recipients and records map the stored indexes to the visible ones. They are nil if nothing is hidden.
	recipients visibleIndexes
	records    []int
}

// hiddenIndex is the visible index of a recipient or record that the view omits.
const hiddenIndex = -1

// NewView returns the view of a message's history and queued state, either of which may be nil. It modifies neither.
func NewView(history []state.Record, queued *state.Message, hideCopies bool) View {
	history = summary.WithDoubtCauses(history) // the events that tell a cause may be hidden
	v := View{History: history, Message: queued}
	if !hideCopies {
		return v
	}
	if queued != nil && revealsCopies(&queued.Accepted, queued.Recipients) {
		v.recipients = numberRecipients(queued.Recipients)
		v.Message = messageWithoutCopies(queued, v.recipients)
	}
	if m := summary.New(history); m != nil {
		if recipients := originsOf(m); revealsCopies(m.Accepted, recipients) {
			v.recipients = numberRecipients(recipients)
			v.hideInHistory(m.Accepted)
		}
	}
	return v
}

// Index returns the visible index of stored recipient n, or false if it is hidden.
func (v *View) Index(n uint32) (uint32, bool) {
	if v.recipients == nil {
		return n, true
	}
	return v.recipients.lookup(n)
}

// RecordIndex returns the index in History of stored record i, or false if it is hidden.
func (v *View) RecordIndex(i int) (int, bool) {
	if v.records == nil {
		return i, true
	}
	return v.records[i], v.records[i] != hiddenIndex
}

// HidesHistory reports whether History differs from the stored history.
func (v *View) HidesHistory() bool { return v.records != nil }

// revealsCopies reports whether a message has anything that a view must hide.
func revealsCopies(a *event.Accepted, recipients []state.Recipient) bool {
	return a.JournalReport != "" || len(a.CopyRules()) > 0 ||
		slices.ContainsFunc(recipients, func(r state.Recipient) bool { return r.Copy || r.SkipHandling })
}

// originsOf returns the addresses and origins of all recipients of a message.
func originsOf(m *summary.Message) []state.Recipient {
	list := make([]state.Recipient, len(m.Recipients))
	for n := range list {
		r := &m.Recipients[n]
		list[n] = state.Recipient{Recipient: r.Recipient, Parent: r.Parent, SkipHandling: r.SkipHandling}
	}
	return list
}

// envelopeOf returns the recipients with which a message was accepted.
func envelopeOf(a *event.Accepted) []state.Recipient {
	list := make([]state.Recipient, len(a.Envelope.Recipients))
	for i := range list {
		list[i].Recipient = a.Envelope.Recipients[i]
	}
	return list
}

// visibleIndexes holds the visible index of each stored recipient.
type visibleIndexes []int

// numberRecipients numbers the recipients that are not blind copies. A router adds copies by expanding a recipient
// into them and itself; the two then share an index.
func numberRecipients(recipients []state.Recipient) visibleIndexes {
	isAlias := map[uint32]bool{}
	for i := range recipients {
		if r := &recipients[i]; r.Parent > 0 && !r.Copy && !r.SkipHandling {
			isAlias[r.Parent] = true
		}
	}
	numbers := make(visibleIndexes, len(recipients))
	next := 0
	for n := range recipients {
		switch r := &recipients[n]; {
		case r.Copy, r.Parent > 0 && numbers[r.Parent-1] == hiddenIndex:
			numbers[n] = hiddenIndex
		case r.SkipHandling && !isAlias[r.Parent]:
			numbers[n] = numbers[r.Parent-1]
		default:
			numbers[n] = next
			next++
		}
	}
	return numbers
}

// lookup returns the visible index of recipient n, or false if it has none.
func (numbers visibleIndexes) lookup(n uint32) (uint32, bool) {
	if int(n) >= len(numbers) || numbers[n] == hiddenIndex {
		return 0, false
	}
	return uint32(numbers[n]), true
}

// lookupAll returns the visible indexes of those recipients that have one.
func (numbers visibleIndexes) lookupAll(recipients []uint32) (visible []uint32) {
	for _, n := range recipients {
		if index, ok := numbers.lookup(n); ok {
			visible = append(visible, index)
		}
	}
	return visible
}

// parent renumbers a reference that is 1 plus the index of a visible recipient, or 0 for none.
func (numbers visibleIndexes) parent(reference uint32) uint32 {
	if reference == 0 {
		return 0
	}
	return uint32(numbers[reference-1] + 1)
}

// acceptedWithoutCopies returns a without its blind copies, its journal report, and the names of the rules that added them.
func acceptedWithoutCopies(a *event.Accepted) *event.Accepted {
	numbers := numberRecipients(envelopeOf(a))
	hiddenRules := a.CopyRules()
	visible := *a
	visible.JournalReport = ""
	visible.Envelope.Recipients = nil
	for _, r := range a.Envelope.Recipients {
		if !r.Copy {
			visible.Envelope.Recipients = append(visible.Envelope.Recipients, r)
		}
	}
	visible.Rules = slices.DeleteFunc(slices.Clone(a.Rules), func(name string) bool { return slices.Contains(hiddenRules, name) })
	visible.PolicyActions = nil
	for _, t := range a.PolicyActions {
		if slices.Contains(hiddenRules, t.Rule) {
			t.Rule = ""
		}
		forAll := len(t.Recipients) == 0
		t.Recipients = numbers.lookupAll(t.Recipients)
		if len(t.Recipients) == 0 && !forAll {
			continue
		}
		if len(t.Recipients) == len(visible.Envelope.Recipients) {
			t.Recipients = nil
		}
		visible.PolicyActions = append(visible.PolicyActions, t)
	}
	return &visible
}

// messageWithoutCopies returns m with only its visible recipients, or nil if none of them is queued.
func messageWithoutCopies(m *state.Message, numbers visibleIndexes) *state.Message {
	visible := *m
	visible.Accepted = *acceptedWithoutCopies(&m.Accepted)
	visible.Recipients = nil
	var attempts uint32
	for n, r := range m.Recipients {
		switch index := numbers[n]; {
		case index == hiddenIndex:
			continue
		case index < len(visible.Recipients):
			r.Origin = visible.Recipients[index].Origin
			visible.Recipients[index] = r
		default:
			r.Parent = numbers.parent(r.Parent)
			visible.Recipients = append(visible.Recipients, r)
		}
		attempts = max(attempts, r.Tries+r.InDoubtCount, min(r.Attempt, 1))
	}
	if len(visible.QueuedAmong(nil)) == 0 || m.Accepted.IsOnlyCopies() {
		return nil
	}
	visible.Attempts = min(attempts, m.Attempts) // the total would count those of the copies
	if !m.IsHeldAsWhole() {
		visible.Held = false
		visible.HeldByRecipientHolds = false
		visible.HeldBy = ""
		visible.HoldReason = ""
		visible.MarkHeldIfAllHeld()
	}
	return &visible
}
