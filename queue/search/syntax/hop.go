package syntax

import (
	"slices"
	"strings"
)

// NextHop is the kind of the terms that select the queued recipients that wait for a next hop, whether they have been
// tried or not.
const NextHop Kind = "hop"

// HopFilter returns the recipients of a queued message that wait for the named next hop. The message is a
// *state.Message; this package does not depend on the queue's state.
type HopFilter func(message any, name string) []uint32

// HasNextHop reports whether q, which may be nil, has a NextHop term.
func (q *Query) HasNextHop() bool {
	return q != nil && slices.ContainsFunc(q.Terms, func(t Term) bool { return t.Kind == NextHop })
}

// nextHopTerm parses the value of "hop:".
func nextHopTerm(w token) (Term, error) {
	switch {
	case w.negated: // it would select all mail whose routing fails
		return Term{}, syntaxErrorf("hop: cannot be negated; name the next hop whose mail you want")
	case strings.ContainsAny(w.text, "*?"):
		return Term{}, syntaxErrorf("cannot search for %q: patterns are not supported; give a host from quorumta site list", w.text)
	}
	return Term{Kind: NextHop, Text: strings.TrimSuffix(strings.ToLower(strings.TrimSpace(w.text)), ".")}, nil
}
