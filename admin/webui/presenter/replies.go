package presenter

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"quorumta/admin/api"
	"quorumta/internal/lazyregexp"
)

// rejectionRows returns the recent rejections of a domain's recipients, or those by a host's destinations.
func rejectionRows(c Clock, input *SiteInput, sites []api.Site) (rows []Replies) {
	if input.NameKind() == "domain" {
		return groupReplies(c, input.Latest, input.Term+" since:1d", stateFailed, hasFailedState)
	}
	index := indexSites(sites)
	for i := range sites {
		if sites[i].Recent == nil {
			continue
		}
		for _, r := range sites[i].Recent.Replies {
			if r.Permanent {
				query := SearchURL(input.Term + " is:failed" + replyTerms(addressPattern.ReplaceAllString(r.Reply, "…@…")))
				rows = append(rows, Replies{
					State: stateFailed, Text: NewLine(replyText(r.Error, r.Reply)), Hosts: NewLine(Untrusted(index.name(&sites[i]))),
					Times: NewLine(TextLink(query, FormatCount(uint64(r.Count)))), Last: c.At(r.At.Time),
				})
			}
		}
	}
	return rows
}

// pastDeferralRows returns the deferrals that the destinations remember, whose mail may have left the queue or gone
// elsewhere.
func pastDeferralRows(c Clock, sites []api.Site) (rows []Replies) {
	index := indexSites(sites)
	for i := range sites {
		x := &sites[i]
		if x.Recent == nil {
			continue
		}
		host := NewLine(Untrusted(index.name(x)))
		if _, reply := lastFailure(x); reply != "" && len(x.Recent.Replies) == 0 { // no recipient was tried
			rows = append(rows, Replies{State: stateDeferred, Text: NewLine(replyText("", reply)), Hosts: host})
		}
		for _, r := range x.Recent.Replies {
			if !r.Permanent {
				rows = append(rows, Replies{
					State: stateDeferred, Text: NewLine(replyText(r.Error, r.Reply)), Hosts: host,
					Times: NewLine(FormatCount(uint64(r.Count))), Last: c.At(r.At.Time),
				})
			}
		}
	}
	return rows
}

// groupReplies groups the wanted messages of a search result by their last reply, ignoring addresses in it,
// largest group first. found may be nil. query is the search that produced it.
func groupReplies(c Clock, found *api.Search, query string, state State, wanted func(*api.Found) bool) (rows []Replies) {
	if found == nil {
		return nil
	}
	type group struct {
		reply string
		n     uint64
		last  time.Time
		hosts []string
	}
	groups := map[string]*group{}
	for i := range found.Messages {
		m := &found.Messages[i]
		if m.Reply == "" || !wanted(m) {
			continue
		}
		normalized := addressPattern.ReplaceAllString(m.Reply, "…@…")
		g := groups[normalized]
		if g == nil {
			g = &group{reply: m.Reply}
			groups[normalized] = g
		} else if g.reply != m.Reply {
			g.reply = normalized
		}
		g.n++
		if m.Replied != nil && m.Replied.After(g.last) {
			g.last = m.Replied.Time
		}
		if m.Host != "" && !slices.Contains(g.hosts, m.Host) {
			g.hosts = append(g.hosts, m.Host)
		}
	}
	var all []*group
	for _, g := range groups {
		all = append(all, g)
	}
	slices.SortFunc(all, func(a, b *group) int { return cmp.Or(cmp.Compare(b.n, a.n), strings.Compare(a.reply, b.reply)) })
	for _, g := range all {
		var hosts []Piece
		for _, h := range g.hosts {
			hosts = append(hosts, Untrusted(h))
		}
		row := Replies{
			State: state, Text: NewLine(replyText("", g.reply)), Hosts: joinList(maxShownNames, hosts),
			Times: NewLine(TextLink(SearchURL(query+replyTerms(g.reply)), FormatCount(g.n))), Last: c.At(g.last),
		}
		if len(hosts) == 0 {
			row.Hosts = NewLine(fromThisRelay)
		}
		rows = append(rows, row)
	}
	return rows
}

// addressPattern matches email addresses in a reply.
var addressPattern = lazyregexp.New(`[^\s<>@"'(\[:;,]+@[^\s<>@"')\]:;,]+`)

// replyTerms returns search terms that find a reply again: the first words before and after its first masked
// address.
func replyTerms(reply string) (terms string) {
	parts := strings.Split(reply, "…@…")
	for _, part := range parts[:min(len(parts), 2)] {
		words := strings.Fields(part)
		if first := strings.Join(words[:min(len(words), 6)], " "); strings.ContainsFunc(first, unicode.IsLetter) || replyCodePattern.MatchString(first) {
			terms += " " + Term("reply", first)
		}
	}
	return terms
}
