package search

import (
	"slices"
	"time"

	"quorumta/queue/search/syntax"
	"quorumta/queue/summary"
)

// maxPartialScan is the number of messages after which a search for parts of names returns a page. The index has
// only whole names, so such a search would otherwise occupy a search slot until it times out.
const maxPartialScan = 5000

// matchPartly is like match, but a term also matches a part of a name. The terms that are parts of recipients must
// all match the same one.
func (m *message) matchPartly(q syntax.Query, now time.Time) (recipientSet, bool) {
	var named recipientSet
	q.Terms = slices.DeleteFunc(slices.Clone(q.Terms), func(t syntax.Term) bool {
		if !t.MayBePartial() {
			return false
		}
		a := m.Accepted
		origins := []string{a.Envelope.From.String(), a.Client.Login, a.Owner().Name, a.Client.Name, a.Client.Helo}
		if t.Kind == syntax.From {
			return t.IsPartOf(origins[0])
		}
		if t.Kind != syntax.To && slices.ContainsFunc(origins, t.IsPartOf) {
			return true
		}
		found := m.selectWithReplacements(func(p *summary.Recipient) bool { return t.IsPartOf(p.Address.String()) })
		found, ok := m.filter(named, func(n int) bool { return found[n] })
		if ok {
			named = found
		}
		return ok
	})
	return m.matchAmong(q, named, now)
}
