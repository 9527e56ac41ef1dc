package presenter

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"quorumta/internal/admin/api"
)

// Sites is the data of the destinations page.
type Sites struct {
	Headline Line
	Todo     []Todo
	Rows     []SiteRow
	Note     Line
}

// SiteRow is one destination in the list.
type SiteRow struct {
	Name, Why                   Line
	State                       State
	Waiting, Connections, Rules string
}

// SitesOf builds the list of active destinations, failing ones first. b may be nil. may is whether the user
// can perform actions.
func SitesOf(c Clock, all Everywhere, b *api.Backlog, may bool) Sites {
	s := all.merged()
	out := Sites{Todo: siteIssues(c, s, b, may)}
	out.Headline = Of("All destinations are reachable")
	if n := len(out.Todo); n == 1 {
		out.Headline = Of("1 issue needs attention")
	} else if n > 1 {
		out.Headline = Of(n, " issues need attention")
	}
	sites := slices.Clone(s.Sites)
	slices.SortStableFunc(sites, func(a, b api.Site) int {
		if isFailing(&a) != isFailing(&b) {
			if isFailing(&a) {
				return -1
			}
			return 1
		}
		return cmp.Compare(b.Waiting, a.Waiting)
	})
	for i := range sites {
		x := &sites[i]
		state, why := siteState(c, x)
		waits := Messages(uint64(x.Waiting))
		if n := queuedRecipients(x, s.Sites, b); n > 0 {
			waits = Some(n, "recipient", "recipients")
		} else if x.Waiting > 1 { // a node counts only its active queue
			waits = "at least " + waits
		}
		out.Rows = append(out.Rows, SiteRow{
			Name: Of(Leading(sitePage(x.Key, x.Hosts), SiteName(x.Key, x.Hosts))), State: state, Why: why, Waiting: waits,
			Connections: formatConnections(x), Rules: strings.Join(x.Rules, ", "),
		})
	}
	out.Note = Of(all.unresponsiveNote(), " A destination (a “site” in the configuration and on the command line) is a set of next hops with a port, TLS policy and source address. Only destinations with queued mail or open connections are listed.", backlogAgeNote(c, b))
	return out
}

// siteState returns a destination's state and, if it is failing, a phrase with the relevant time.
func siteState(c Clock, x *api.Site) (State, Line) {
	switch {
	case x.Ordered:
		return State("Suspended/held"), nil
	case x.Suspended != nil:
		return State("Failing/failed"), Of(", next attempt ", c.In(x.Suspended.Time))
	case isFailing(x):
		return State("Failing/failed"), Of(" ", c.Since(x.Failing.Time))
	}
	return State("Works/delivered"), nil
}

// formatConnections formats a destination's connections as "N of LIMIT".
func formatConnections(x *api.Site) string {
	return Count(uint64(x.Connections)) + " of " + Count(uint64(x.Limit))
}

// SiteName returns a display name for a destination: its first two hosts, without the rest of its key.
func SiteName(key string, hosts []string) string {
	if first, _, _ := strings.Cut(key, " "); len(hosts) < 2 && first != "accept" {
		hosts = strings.FieldsFunc(first, func(r rune) bool { return r == ',' || r == '|' })
		for i := range hosts {
			hosts[i] = strings.TrimSuffix(hosts[i], ":25")
		}
	}
	if len(hosts) > 2 {
		return strings.Join(hosts[:2], ", ") + ", …"
	}
	return strings.Join(hosts, ", ")
}

// Site is the data of one destination's page.
type Site struct {
	Headline, More Line
	Acts           []Button
	Replies        []Replies
	// Sample says which messages Replies is based on, if not all of them.
	Sample string
	// Silent is shown if there are no replies.
	Silent Line
	Day    *Chart
	Hosts  []Host
	Limits []Limit
	Rules  Line
	Orders []Line
}

// Replies is a group of messages with the same last reply.
type Replies struct {
	State       State
	Text, Hosts Line
	Times       Line
	Last        string
}

// Host is one host of a destination.
type Host struct {
	Name  string
	State State
}

// Limit is one node's connections and queued mail for a destination.
type Limit struct{ Node, Connections, Waiting, Gone string }

// SiteKnown is the input of a destination's page.
type SiteKnown struct {
	Name string
	// Term is the search term for its mail, by recipient domain or by next hop.
	Term string
	// Nodes is each node's state for it, and Open the search result for its queued mail.
	Nodes Everywhere
	Open  *api.Search
	// Outcomes is set if the name is a domain. Backlog covers all domains.
	Outcomes *api.OutcomeList
	Backlog  *api.Backlog
	// Day holds the statistics of the last 24 hours.
	Day *api.Chart
}

// Of returns "domain" or "host", depending on how the name is interpreted.
func (k *SiteKnown) Of() string {
	if strings.HasPrefix(k.Term, "host:") {
		return "host"
	}
	return "domain"
}

// backlogTotal sums the backlog of the domain, or of the domains that were last attempted at the host.
func (k *SiteKnown) backlogTotal() (sum api.Waiting) {
	if k.Backlog == nil {
		return sum
	}
	host := k.Of() == "host"
	for _, w := range k.Backlog.Domains {
		if host && strings.EqualFold(w.Host, k.Name) || !host && strings.EqualFold(w.Domain, k.Name) {
			if sum.Recipients == 0 || w.Oldest.Before(sum.Oldest.Time) {
				sum.Oldest = w.Oldest
			}
			sum.Recipients += w.Recipients
		}
	}
	return sum
}

// idleHeadline returns the headline for a destination without queued mail. It says that mail is accepted only
// if the latest hour with attempts had deliveries.
func idleHeadline(k *SiteKnown) Line {
	if k.Open == nil || len(k.Open.Missing) > 0 {
		return Of("Information about ", Named(k.Name), " is currently incomplete")
	}
	var last api.Outcomes
	if k.Outcomes != nil {
		for _, h := range k.Outcomes.Hours {
			last = cmp.Or(h.Outcomes, last)
		}
	}
	switch {
	case last.Delivered > 0:
		return Of(Named(k.Name), " is accepting mail")
	case last.Failed+last.Expired > 0:
		return Of("Recent mail to ", Named(k.Name), " failed")
	}
	return Of("No mail is queued for ", Named(k.Name))
}

// SiteOf builds a destination's page. may is whether the user can perform actions.
func SiteOf(c Clock, k *SiteKnown, may bool) Site {
	out := Site{Headline: idleHeadline(k)}
	n := uint64(0)
	var oldest time.Time
	if k.Open != nil {
		n = uint64(len(k.Open.Messages))
		if n > 0 {
			oldest = k.Open.Messages[n-1].At.Time
		}
	}
	var rests *api.Site
	all := k.Nodes.merged()
	all.Orders = slices.DeleteFunc(slices.Clone(all.Orders), func(o api.Order) bool { return o.Subject != "site" && o.Subject != "domain" })
	out.Limits = limitRows(k.Nodes)
	for i := range all.Sites {
		x := &all.Sites[i]
		if isFailing(x) && rests == nil {
			rests = x
		}
		for _, h := range x.Hosts {
			state, _ := siteState(c, x)
			out.Hosts = append(out.Hosts, Host{Name: h, State: state})
		}
		if len(x.Rules) > 0 {
			out.Rules = Of("Limits set by rules: ", Named(strings.Join(x.Rules, ", ")), ".")
		}
	}
	out.Replies, out.Silent = groupReplies(c, k), Of("No queued mail has been deferred by this destination.")
	if k.Open != nil && k.Open.Cursor != "" {
		out.Sample = "Based on the latest " + Messages(n) + "."
	}
	switch {
	case len(all.Orders) > 0:
		out.Headline = Of("Mail to ", Named(k.Name), " is suspended")
	case len(all.Reroutes) > 0 && rests == nil:
		out.Headline = Of("Mail to ", Named(k.Name), " is rerouted")
	case rests != nil:
		out.Headline = Of(Named(k.Name), " ", describeFailure(rests.Why))
		if rests.Failing != nil {
			out.Headline = Of(out.Headline, " (", c.Since(rests.Failing.Time), ")")
		}
	case n > 0 && len(out.Replies) == 0:
		out.Headline = Of("Mail is being delivered to ", Named(k.Name))
	case n > 0:
		out.Headline = Of("Mail waits for ", Named(k.Name))
	}
	if rests != nil {
		host, reply, _ := strings.Cut(rests.Why, ": ")
		out.Silent = Of("No host is available. The last attempt, at ", Named(host), ", failed: ", replyText("", reply), ".")
	}
	out.More = siteDetails(c, k, n, oldest, rests)
	out.Acts = siteButtons(k, len(all.Orders) > 0, n, may)
	out.Day = dayChart(c, k.Of(), k.Day)
	out.Orders = describeOrders(c, all)
	return out
}

// limitRows returns a row for each node that uses the destination or did not respond.
func limitRows(nodes Everywhere) (rows []Limit) {
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		if nodes[node] == nil {
			rows = append(rows, Limit{Node: node, Gone: "not responding"})
			continue
		}
		for i := range nodes[node].Sites {
			x := &nodes[node].Sites[i]
			rows = append(rows, Limit{Node: node, Connections: formatConnections(x), Waiting: Count(uint64(x.Waiting))})
		}
	}
	return rows
}

// siteDetails says how much mail is queued for a destination and when it is tried next.
func siteDetails(c Clock, k *SiteKnown, n uint64, oldest time.Time, rests *api.Site) Line {
	l := Of("No messages are queued for this destination.")
	if n > 0 {
		waits := " waits"
		if n > 1 {
			waits = " wait"
		}
		l = Of(Messages(n), waits, ", the oldest for ", c.Ago(oldest), ".")
		switch w := k.backlogTotal(); {
		case k.Open.Cursor != "" && w.Recipients > 0:
			l = Of("Mail for ", Some(uint64(w.Recipients), "recipient", "recipients"), " is queued, the oldest for ", c.Ago(w.Oldest.Time), ".", backlogAgeNote(c, k.Backlog))
		case k.Open.Cursor != "":
			l = Of("More than ", Messages(n), " are queued.")
		}
	} else if k.Open == nil || len(k.Open.Missing) > 0 {
		l = Of("The amount of queued mail is currently unknown.")
	} else if rests != nil && rests.Waiting > 0 {
		l = Of("Mail is queued but has not been attempted yet.")
	}
	if k.Open != nil && len(k.Open.Missing) > 0 {
		l = Of(l, " Results may be incomplete: ", Named(strings.Join(k.Open.Missing, "; ")), ".")
	}
	if rests != nil && rests.Suspended != nil {
		l = Of(l, " One message will be tried ", c.In(rests.Suspended.Time), "; if it succeeds, the rest follow.")
	}
	return l
}

// siteButtons returns the actions and links of a destination's page.
func siteButtons(k *SiteKnown, ordered bool, n uint64, may bool) (acts []Button) {
	name := k.Name
	query := escape(k.Term + " is:open")
	if may {
		if n > 0 {
			acts = append(acts, Button{Name: "Retry now…", To: "/act/retry?q=" + query})
		}
		if ordered {
			acts = append(acts, Button{Name: "Resume…", To: SiteURL(name) + "/resume"})
		} else {
			acts = append(acts, Button{Name: "Suspend…", To: SiteURL(name) + "/suspend"})
		}
		if k.Of() == "domain" && !strings.ContainsAny(name, " :") {
			acts = append(acts, Button{Name: "Reroute…", To: SiteURL(name) + "/reroute"})
		} else if n > 0 {
			acts = append(acts, Button{Name: "Reroute…", To: "/act/reroute?q=" + query})
		}
	}
	switch {
	case n > 0 && k.Open.Cursor != "":
		acts = append(acts, Button{Name: "View messages", To: "/messages?q=" + query})
	case n > 0:
		acts = append(acts, Button{Name: "View " + Messages(n), To: "/messages?q=" + query})
	}
	return append(acts, Button{Name: "Charts", To: ChartsURL(k.Of(), name, "day")})
}

// groupReplies groups the queued messages by their last reply, ignoring addresses in it, largest group first.
func groupReplies(c Clock, k *SiteKnown) (rows []Replies) {
	if k.Open == nil {
		return nil
	}
	type group struct {
		reply string
		n     uint64
		last  time.Time
		hosts []string
	}
	groups := map[string]*group{}
	for i := range k.Open.Messages {
		m := &k.Open.Messages[i]
		if m.Reply == "" {
			continue
		}
		alike := address.ReplaceAllString(m.Reply, "…@…")
		g := groups[alike]
		if g == nil {
			g = &group{reply: m.Reply}
			groups[alike] = g
		} else if g.reply != m.Reply {
			g.reply = alike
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
			hosts = append(hosts, Named(h))
		}
		query := SearchURL(k.Term + " is:open" + replyTerms(g.reply))
		rows = append(rows, Replies{State: deferred, Text: Of(replyText("", g.reply)), Hosts: joinList(fewNames, hosts), Times: Of(To(query, Count(g.n))), Last: c.At(g.last)})
	}
	return rows
}

// address matches email addresses in a reply.
var address = regexp.MustCompile(`[^\s<>@"'(\[:;,]+@[^\s<>@"')\]:;,]+`)

// replyTerms returns search terms that find a reply again: the first words before and after its first masked
// address.
func replyTerms(reply string) (terms string) {
	parts := strings.Split(reply, "…@…")
	for _, part := range parts[:min(len(parts), 2)] {
		words := strings.Fields(part)
		if first := strings.Join(words[:min(len(words), 6)], " "); strings.ContainsFunc(first, unicode.IsLetter) || code.MatchString(first) {
			terms += " " + Term("reply", first)
		}
	}
	return terms
}

// describeOrders describes a destination's suspensions, routing overrides and adaptive throttling.
func describeOrders(c Clock, s *api.Sites) (all []Line) {
	for _, o := range s.Orders {
		l := Of("Suspended by ", Named(o.By), " ", c.Since(o.At.Time))
		if o.Until != nil {
			l = Of(l, ", until ", c.At(o.Until.Time))
		}
		if o.Why != "" {
			l = Of(l, ": ", Quoted(o.Why))
		}
		all = append(all, l)
	}
	for i := range s.Reroutes {
		all = append(all, Of("Rerouted ", describeReroute(c, &s.Reroutes[i])))
	}
	for _, x := range s.Lessons {
		var about struct {
			Rule, Reply, Avoid string
			Scale              float64
		}
		_ = json.Unmarshal(x.Lesson, &about)
		l := Of("Throttled by the rule “", Named(about.Rule), "” ", c.Since(x.At.Time), ", after the reply ", Quoted(about.Reply))
		switch {
		case about.Avoid != "":
			l = Of("Not sending from source ", Named(about.Avoid), " ", c.Since(x.At.Time), ", after the reply ", Quoted(about.Reply))
		case about.Scale > 0 && about.Reply == "":
			l = Of("Delivery is going well: limits have been at ", strconv.Itoa(int(100*about.Scale)), "% of those in the rule “", Named(about.Rule), "” ", c.Since(x.At.Time))
		}
		all = append(all, l)
	}
	return all
}
