package query

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"quorumta/queue/search"
	"quorumta/queue/search/syntax"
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
	// Inseparable is set if the selection's expression does not say which recipients it is about. Recipients is
	// then empty.
	Inseparable bool
}

// IsWhole reports whether the target has all queued recipients of its message, including blind copies.
func (t Target) IsWhole() bool { return len(t.Recipients) == len(t.Message.QueuedAmong(nil)) }

// RecipientSelector applies the recipient filters of a selection to the messages that it has selected. It runs on the
// node that performs an action, because a shard's leader may run a version that selects only whole messages.
type RecipientSelector struct {
	selection Selection
	condition Condition
	pending   bool
	unlocated *atomic.Bool
}

// NewRecipientSelector validates s and returns its RecipientSelector.
func (client *Client) NewRecipientSelector(s Selection) (*RecipientSelector, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	unlocated := new(atomic.Bool)
	if s.Query != nil {
		q := *s.Query
		q.Scope = s.Scope
		// The message was in the period when it was selected, and a relative one has moved since.
		q.Terms = slices.DeleteFunc(slices.Clone(q.Terms), func(t syntax.Term) bool { return t.Kind == syntax.Accepted })
		bound, err := client.withHops(context.Background(), &q, unlocated)
		if err != nil {
			return nil, err
		}
		s.Query = bound
	}
	condition, pending, err := client.compileCondition(s.If)
	return &RecipientSelector{selection: s, condition: condition, pending: pending, unlocated: unlocated}, err
}

// HasUnknownNextHop reports whether Select has left out a recipient because its next hop is unknown.
func (r *RecipientSelector) HasUnknownNextHop() bool { return r.unlocated.Load() }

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
		satisfying := recipientsSatisfying(view.Message, r.condition)
		t.Inseparable = len(satisfying) == 0
		t.Recipients = slices.DeleteFunc(t.Recipients, func(n uint32) bool {
			index, _ := view.Index(n)
			return !satisfying[index]
		})
	}
	t.Partial = len(t.Recipients) < len(view.Message.QueuedAmong(nil))
	return t
}

// Condition is a compiled filter expression. If m has been reduced to one recipient, whole describes the original
// message; otherwise it is zero.
type Condition func(m *state.Message, whole RecipientCounts) (bool, error)

// RecipientCounts holds the numbers of distinct addresses and domains among a message's queued recipients.
type RecipientCounts struct{ Addresses, Domains int }

// countRecipients counts the given recipients of m.
func countRecipients(m *state.Message, recipients []uint32) RecipientCounts {
	addresses := map[string]bool{}
	domains := map[string]bool{}
	for _, n := range recipients {
		addresses[m.Recipients[n].Address.String()] = true
		domains[m.Recipients[n].Address.Domain] = true
	}
	return RecipientCounts{Addresses: len(addresses), Domains: len(domains)}
}

// recipientsSatisfying applies a condition that m satisfies to each queued recipient, with the counts of the whole message.
// It returns those that satisfy it, or none if it cannot be evaluated for one of them.
func recipientsSatisfying(m *state.Message, condition Condition) map[uint32]bool {
	queued := m.QueuedAmong(nil)
	if len(queued) == 1 {
		return map[uint32]bool{queued[0]: true}
	}
	whole := countRecipients(m, queued)
	satisfying := map[uint32]bool{}
	single := *m
	for _, n := range queued {
		single.Recipients = m.Recipients[n : n+1]
		ok, err := condition(&single, whole)
		if err != nil {
			return nil
		}
		if ok {
			satisfying[n] = true
		}
	}
	return satisfying
}
