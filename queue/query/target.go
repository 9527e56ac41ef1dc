package query

import (
	"context"
	"slices"
	"time"

	"quorumta/queue/search"
	"quorumta/queue/search/words"
	"quorumta/queue/state"
)

// Target is a queued message, and those of its queued recipients that an action is about.
type Target struct {
	Message *state.Message
	// Recipients are in ascending order.
	Recipients []uint32
	// Filtered is set if the selection has a filter on recipients, and Partial if that leaves out a queued recipient
	// that the caller can see.
	Filtered, Partial bool
}

// IsWhole reports whether the target has all queued recipients of its message, including blind copies.
func (t Target) IsWhole() bool { return len(t.Recipients) == len(t.Message.QueuedAmong(nil)) }

// RecipientSelector applies the recipient filters of a selection to the messages that it has selected. It runs on the
// node that performs an action, because a shard's leader may run a version that selects only whole messages.
type RecipientSelector struct {
	selection Selection
	condition func(*state.Message) (bool, error)
	pending   bool
}

// NewRecipientSelector validates s and returns its RecipientSelector.
func (qc *Client) NewRecipientSelector(s Selection) (*RecipientSelector, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	if s.Query != nil {
		q := *s.Query
		q.Scope = s.Scope
		// The message was in the period when it was selected, and a relative one has moved since.
		q.Terms = slices.DeleteFunc(slices.Clone(q.Terms), func(t words.Term) bool { return t.Kind == words.Accepted })
		bound, err := qc.withHops(context.Background(), &q)
		if err != nil {
			return nil, err
		}
		s.Query = bound
	}
	condition, pending, err := qc.compileCondition(s.If)
	return &RecipientSelector{selection: s, condition: condition, pending: pending}, err
}

// NeedsHistory reports whether the selection's query can be about only some recipients.
func (r *RecipientSelector) NeedsHistory() bool {
	return r.selection.Query != nil && search.SelectsRecipients(*r.selection.Query)
}

// Select returns the target in m at now. If history is nil, the query is not tested again. The target has no message
// if the caller cannot see m in the queue.
func (r *RecipientSelector) Select(m *state.Message, history []state.Record, now time.Time) Target {
	s := r.selection
	view := s.view(nil, m)
	if view.Message == nil {
		return Target{}
	}
	searched := func(uint32) bool { return true }
	if history != nil && r.NeedsHistory() {
		searched = search.MatchRecipients(*s.Query, history, m, now)
	}
	t := Target{Message: m, Filtered: s.State != "" || s.Domain != "" || s.If != "" || r.NeedsHistory()}
	for _, n := range m.QueuedAmong(nil) {
		if _, visible := view.Index(n); visible && searched(n) && s.matchesRecipient(m, int(n), r.pending, now) {
			t.Recipients = append(t.Recipients, n)
		}
	}
	if s.If != "" {
		t.Recipients = narrow(m, t.Recipients, r.condition)
	}
	t.Partial = len(t.Recipients) < len(view.Message.QueuedAmong(nil))
	return t
}

// narrow applies a condition that m satisfies to the given recipients. It returns those that satisfy it as the only
// recipient of m. If no queued recipient does, the condition is about all of them together, as their number is.
func narrow(m *state.Message, recipients []uint32, condition func(*state.Message) (bool, error)) []uint32 {
	satisfying := map[uint32]bool{}
	single := *m
	for _, n := range m.QueuedAmong(nil) {
		single.Recipients = m.Recipients[n : n+1]
		if ok, err := condition(&single); ok && err == nil {
			satisfying[n] = true
		}
	}
	return slices.DeleteFunc(recipients, func(n uint32) bool { return len(satisfying) > 0 && !satisfying[n] })
}
