package presenter

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/admin/api"
)

// Site is the data of one destination's page.
type Site struct {
	Headline, Detail Line
	Actions          []Button
	Replies          []Replies
	// Sample says which messages Replies is based on, if not all of them.
	Sample string
	// NoReplies is shown if there are no replies.
	NoReplies Line
	Day       *Chart
	Hosts     []Host
	Limits    []Limit
	Rules     Line
	Overrides []Line
}

// Replies is a group of messages with the same last reply.
type Replies struct {
	State       State
	Text, Hosts Line
	Times       Line
	Last        string
}

// Host is one host of a destination, or one of several destinations on a host.
type Host struct {
	Name  Line
	State State
}

// Limit is one node's connections and queued mail for a destination.
type Limit struct {
	Node, Connections, Waiting, Unavailable string
	// Site names the destination if the page has several.
	Site Line
}

// SiteInput is the input of a destination's page.
type SiteInput struct {
	Name string
	// Term is the search term for its mail, by recipient domain or by next hop.
	Term string
	// Nodes is each node's state for it, and Open the search result for its queued mail.
	Nodes SitesByNode
	Open  *api.Search
	// host is the host in Term, if it has one. only is set if other destinations use that host too.
	host string
	only *api.Site
	// Latest and Outcomes are set if the name is a domain. Latest is the search result for its mail of the last
	// day. Backlog covers all domains.
	Latest   *api.Search
	Outcomes *api.OutcomeList
	Backlog  *api.Backlog
	// Day holds the statistics of the last 24 hours.
	Day *api.Chart
}

// UseHost makes the page describe the destinations in k.Nodes instead of a domain. all holds every
// destination.
func (k *SiteInput) UseHost(all SitesByNode) {
	k.host, k.Latest, k.Outcomes = k.Name, nil, nil
	if sites := k.Nodes.merged().Sites; len(sites) > 0 {
		x := &sites[0]
		if len(x.Hosts) > 0 && !slices.Contains(x.Hosts, k.Name) { // the name is a key, a provider or a host with a port
			k.host = x.Hosts[0]
			if last := x.LastFailure(); last != nil {
				k.host = cmp.Or(last.Host, k.host)
			}
		}
		if len(sites) == 1 && indexSites(all.merged().Sites).sharesHost(x) {
			k.only = x
		}
	}
	k.Term = Term("host", k.host)
}

// ChartRequest returns the request for the page's chart.
func (k *SiteInput) ChartRequest() api.ChartRequest {
	return api.ChartRequest{Of: k.NameKind(), Name: cmp.Or(k.host, k.Name), Last: "day"}
}

// NameKind returns "domain" or "host", depending on how the name is interpreted.
func (k *SiteInput) NameKind() string {
	if k.host != "" {
		return "host"
	}
	return "domain"
}

// ownMail returns a copy of k without the queued mail of other destinations on the same host. The history
// records hosts without ports, so that mail is recognized by its replies.
func (k *SiteInput) ownMail() *SiteInput {
	if k.only == nil || k.Open == nil {
		return k
	}
	own, open := *k, *k.Open
	open.Messages = slices.DeleteFunc(slices.Clone(open.Messages), func(m api.Found) bool { return !hasFailedWith(k.only, m.Reply) })
	if len(open.Messages) == 0 {
		open.Cursor = ""
	}
	own.Open, own.Backlog, own.Day = &open, nil, nil
	return &own
}

// openQuery returns the search query for the queued mail on the page.
func (k *SiteInput) openQuery() string {
	query := k.Term + " is:open"
	if k.only != nil && k.Open != nil && len(k.Open.Messages) > 0 {
		query += replyTerms(address.ReplaceAllString(k.Open.Messages[0].Reply, "…@…"))
	}
	return query
}

// backlogTotal sums the backlog of the domain, or of the domains that were last attempted at the host.
func (k *SiteInput) backlogTotal() (sum api.DomainBacklog) {
	if k.Backlog == nil {
		return sum
	}
	host := k.NameKind() == "host"
	for _, w := range k.Backlog.Domains {
		if host && strings.EqualFold(w.Host, k.host) || !host && strings.EqualFold(w.Domain, k.Name) {
			if sum.Recipients == 0 || w.Oldest.Before(sum.Oldest.Time) {
				sum.Oldest = w.Oldest
			}
			sum.Recipients += w.Recipients
		}
	}
	return sum
}

// idleHeadline returns the headline for a page without queued mail or a failing destination. It says that mail
// is accepted only if recent mail was delivered.
func idleHeadline(k *SiteInput, name Piece, sites []api.Site) Line {
	if k.Open == nil || len(k.Open.Missing) > 0 {
		return Of("Information about ", name, " is currently incomplete")
	}
	var last api.Outcomes
	if k.Outcomes != nil {
		for _, h := range k.Outcomes.Hours {
			last = cmp.Or(h.Outcomes, last)
		}
	}
	hostIs := func(state api.SiteState) bool {
		return k.NameKind() == "host" && slices.ContainsFunc(sites, func(x api.Site) bool { return x.State() == state })
	}
	switch run := failedRun(k.Latest); {
	case hostIs(api.SiteRejecting), run >= api.ProblemRun, last.Delivered == 0 && last.Failed+last.Expired+uint64(run) > 0:
		return Of("Recent mail to ", name, " failed")
	case hostIs(api.SiteHealthy), last.Delivered > 0:
		return Of(name, " is accepting mail")
	}
	return Of("No mail is queued for ", name)
}

// failedRun returns how many of the newest messages in a search result, which may be nil, have failed since
// the last one that was delivered.
func failedRun(s *api.Search) (n int) {
	for i := 0; s != nil && i < len(s.Messages) && s.Messages[i].State != "delivered"; i++ {
		if hasFailedState(&s.Messages[i]) {
			n++
		}
	}
	return n
}

// hasFailedState reports whether a message was rejected or has expired.
func hasFailedState(m *api.Found) bool { return m.State == "failed" || m.State == "expired" }

// pageProblem returns the destination whose problem the page reports, or nil. A domain is affected if its
// destination is failing, but not by replies to the recipients of other domains.
func pageProblem(k *SiteInput, sites []api.Site) *api.Site {
	for i := range sites {
		if x := &sites[i]; isFailing(x) || k.NameKind() == "host" && x.IsProblem() {
			return x
		}
	}
	return nil
}

// SiteOf builds a destination's page. may is whether the user can perform actions.
func SiteOf(c Clock, k *SiteInput, canOperate bool) Site {
	k = k.ownMail()
	all := k.Nodes.merged()
	all.Suspensions = slices.DeleteFunc(slices.Clone(all.Suspensions), func(o api.SiteSuspension) bool { return o.Subject != "site" && o.Subject != "domain" })
	name, problem := Untrusted(k.Name), pageProblem(k, all.Sites)
	if len(all.Sites) == 1 && all.Sites[0].Key == k.Name {
		name = Untrusted(hostList(&all.Sites[0]))
	}
	out := Site{Headline: idleHeadline(k, name, all.Sites), Limits: limitRows(k.Nodes, all.Sites), Overrides: describeOverrides(c, all)}
	out.Hosts, out.Rules = hostRows(c, all.Sites)
	n := uint64(0)
	var oldest time.Time
	if k.Open != nil && len(k.Open.Messages) > 0 {
		n = uint64(len(k.Open.Messages))
		oldest = k.Open.Messages[n-1].At.Time
	}
	deferrals := groupReplies(c, k.Open, k.Term+" is:open", deferred, func(*api.Found) bool { return true })
	out.Replies, out.NoReplies = append(deferrals, rejectionRows(c, k, all.Sites)...), Of("No mail has recently been deferred or rejected here.")
	if k.Open != nil && k.Open.Cursor != "" || k.Latest != nil && k.Latest.Cursor != "" {
		out.Sample = "Based on the latest 100 messages."
	}
	switch {
	case len(all.Suspensions) > 0:
		out.Headline = Of("Mail to ", name, " is suspended")
	case len(all.Reroutes) > 0 && problem == nil:
		out.Headline = Of("Mail to ", name, " is rerouted")
	case problem != nil:
		if k.NameKind() == "host" && len(all.Sites) > 1 {
			name = Untrusted(indexSites(all.Sites).name(problem))
		}
		out.Headline = Of(name, " ", describeProblem(problem), " (", c.Since(problemStart(problem)), ")")
	case n > 0 && len(deferrals) == 0:
		out.Headline = Of("Mail is being delivered to ", name)
	case n > 0:
		out.Headline = Of("Mail waits for ", name)
	}
	var failing *api.Site
	if problem != nil && isFailing(problem) {
		host, reply, _ := strings.Cut(problem.Reason, ": ")
		failing, out.NoReplies = problem, Of("No host is available. The last attempt, at ", Untrusted(host), ", failed: ", replyText("", reply), ".")
	}
	if out.Detail = siteDetails(c, k, n, oldest, failing); problem != nil {
		out.Detail = Of(out.Detail, " ", siteAdvice(problem))
	}
	out.Actions, out.Day = siteButtons(k, len(all.Suspensions) > 0, n, canOperate), dayChart(c, k.NameKind(), k.Day)
	return out
}

// hostRows returns the hosts of a single destination, or a link to each of several, and a sentence about the
// rules that limit them.
func hostRows(c Clock, sites []api.Site) (rows []Host, rules Line) {
	index := indexSites(sites)
	for i := range sites {
		x := &sites[i]
		state, _ := siteState(c, x)
		if len(sites) > 1 || len(x.Hosts) < 2 {
			rows = append(rows, Host{Of(index.link(x)), state})
		} else {
			for _, h := range x.Hosts {
				rows = append(rows, Host{Of(Untrusted(h)), state})
			}
		}
		if len(x.Rules) > 0 {
			rules = Of("Limits set by rules: ", Untrusted(strings.Join(x.Rules, ", ")), ".")
		}
	}
	return rows, rules
}

// limitRows returns a row for each node that uses the destination or did not respond.
func limitRows(nodes SitesByNode, all []api.Site) (rows []Limit) {
	index := indexSites(all)
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		if nodes[node] == nil {
			rows = append(rows, Limit{Node: node, Unavailable: "not responding"})
			continue
		}
		for i := range nodes[node].Sites {
			x := &nodes[node].Sites[i]
			row := Limit{Node: node, Connections: formatConnections(x), Waiting: Count(uint64(x.Waiting))}
			if len(all) > 1 {
				row.Site = Of(Untrusted(index.name(x)))
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// siteDetails says how much mail is queued for a destination and when it is tried next.
func siteDetails(c Clock, k *SiteInput, n uint64, oldest time.Time, failing *api.Site) Line {
	l := Of("No messages are queued for this destination.")
	if n > 0 {
		waits := " waits"
		if n > 1 {
			waits = " wait"
		}
		l = Of(Messages(n), waits, ", the oldest for ", c.Ago(oldest), ".")
		switch w := k.backlogTotal(); {
		case k.Open.Cursor != "" && w.Recipients > 0:
			l = Of("Mail for ", Plural(uint64(w.Recipients), "recipient", "recipients"), " is queued, the oldest for ", c.Ago(w.Oldest.Time), ".", backlogAgeNote(c, k.Backlog))
		case k.Open.Cursor != "":
			l = Of("More than ", Messages(n), " are queued.")
		}
	} else if k.Open == nil || len(k.Open.Missing) > 0 {
		l = Of("The amount of queued mail is currently unknown.")
	} else if failing != nil && failing.Waiting > 0 {
		l = Of("Mail is queued but has not been attempted yet.")
	}
	if k.Open != nil && len(k.Open.Missing) > 0 {
		l = Of(l, " Results may be incomplete: ", Untrusted(strings.Join(k.Open.Missing, "; ")), ".")
	}
	if failing != nil && failing.Suspended != nil {
		l = Of(l, " One message will be tried ", c.In(failing.Suspended.Time), "; if it succeeds, the rest follow.")
	}
	return l
}

// siteButtons returns the actions and links of a destination's page.
func siteButtons(k *SiteInput, suspended bool, n uint64, canOperate bool) (actions []Button) {
	name := k.Name
	query := escape(k.openQuery())
	if canOperate {
		if n > 0 {
			actions = append(actions, Button{Name: "Retry now…", To: "/act/retry?q=" + query})
		}
		if suspended {
			actions = append(actions, Button{Name: "Resume…", To: SiteURL(name) + "/resume"})
		} else {
			actions = append(actions, Button{Name: "Suspend…", To: SiteURL(name) + "/suspend"})
		}
		if k.NameKind() == "domain" && !strings.ContainsAny(name, " :") {
			actions = append(actions, Button{Name: "Reroute…", To: SiteURL(name) + "/reroute"})
		} else if n > 0 {
			actions = append(actions, Button{Name: "Reroute…", To: "/act/reroute?q=" + query})
		}
		actions = append(actions, Button{Name: "Transcript…", To: captureFormURL("next-hop", k.host)})
	}
	switch {
	case n > 0 && k.Open.Cursor != "":
		actions = append(actions, Button{Name: "View messages", To: "/messages?q=" + query})
	case n > 0:
		actions = append(actions, Button{Name: "View " + Messages(n), To: "/messages?q=" + query})
	}
	return append(actions, Button{Name: "Charts", To: ChartsURL(k.NameKind(), k.ChartRequest().Name, "day")})
}

// describeOverrides describes a destination's suspensions, routing overrides and adaptive throttling.
func describeOverrides(c Clock, s *api.Sites) (all []Line) {
	for _, o := range s.Suspensions {
		l := Of("Suspended by ", Untrusted(o.By), " ", c.Since(o.At.Time))
		if o.Until != nil {
			l = Of(l, ", until ", c.At(o.Until.Time))
		}
		if o.Reason != "" {
			l = Of(l, ": ", Quoted(o.Reason))
		}
		all = append(all, l)
	}
	for i := range s.Reroutes {
		all = append(all, Of("Rerouted ", describeReroute(c, &s.Reroutes[i])))
	}
	for _, x := range s.Throttles {
		var subject struct {
			Rule, Reply, Avoid string
			Scale              float64
		}
		_ = json.Unmarshal(x.Details, &subject)
		l := Of("Throttled by the rule “", Untrusted(subject.Rule), "” ", c.Since(x.At.Time), ", after the reply ", Quoted(subject.Reply))
		switch {
		case subject.Avoid != "":
			l = Of("Not sending from source ", Untrusted(subject.Avoid), " ", c.Since(x.At.Time), ", after the reply ", Quoted(subject.Reply))
		case subject.Scale > 0 && subject.Reply == "":
			l = Of("Delivery is going well: limits have been at ", strconv.Itoa(int(100*subject.Scale)), "% of those in the rule “", Untrusted(subject.Rule), "” ", c.Since(x.At.Time))
		}
		all = append(all, l)
	}
	return all
}
