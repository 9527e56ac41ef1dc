package presenter

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/internal/netutil"
	"quorumta/queue/summary"
)

// Site is the data of one destination's page.
type Site struct {
	// Class is that of the headline.
	Class            string
	Headline, Detail Line
	Actions          []Button
	Replies          []Replies
	// Sample says which messages Replies is based on, if not all of them.
	Sample string
	// NoReplies is shown if there are no replies.
	NoReplies Line
	Day       *Chart
	Hosts     []Tile
	Limits    []Limit
	Rules     Line
	Overrides []Line
	// Missing says why the count of queued mail is incomplete.
	Missing []string
}

// Replies is a group of messages with the same last reply.
type Replies struct {
	State       State
	Text, Hosts Line
	Times       Line
	Last        string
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
	// Term is the search term for all its mail, by recipient domain or by the host that was tried.
	Term string
	// Nodes is each node's state for it, and Queued the search result for its queued mail.
	Nodes  SitesByNode
	Queued *api.Search
	// host is the host in Term, if it has one. shared is set if other destinations use that host too.
	host   string
	shared bool
	// hops holds the keys of the next hops that the page describes. hopName selects their waiting mail, and is "" if no
	// name selects all of them.
	hops    []string
	hopName string
	// reroutable is set if the routers name all of those next hops.
	reroutable bool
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
	k.host = k.Name
	k.Latest = nil
	k.Outcomes = nil
	if sites := k.Nodes.merged().Sites; len(sites) > 0 {
		x := &sites[0]
		if len(x.Hosts) > 0 && !slices.Contains(x.Hosts, k.Name) { // the name is a key, a provider or a host with a port
			k.host = x.Hosts[0]
			if last := sitestate.LastFailure(x); last != nil {
				k.host = cmp.Or(last.Host, k.host)
			}
		}
		k.shared = len(sites) == 1 && indexSites(all.merged().Sites).sharesHost(x)
	} else if hosts := netutil.NextHopHosts(k.Name); len(hosts) > 0 {
		if name, _, err := net.SplitHostPort(hosts[0]); err == nil {
			k.host = name
		}
	}
	k.Term = Term("host", k.host)
	k.findHops(all)
}

// findHops sets k.hops and k.hopName. all holds every destination.
func (k *SiteInput) findHops(all SitesByNode) {
	for _, x := range k.Nodes.merged().Sites {
		k.hops = append(k.hops, netutil.NextHopKey(x.Key))
	}
	merged := all.merged()
	known := withUnusedHops(merged, waitingOf(k.Backlog))
	for i := range known {
		if netutil.NextHopMatches(known[i].Key, k.Name) {
			k.hops = append(k.hops, netutil.NextHopKey(known[i].Key))
		}
	}
	k.reroutable = len(k.hops) > 0 && !slices.ContainsFunc(known, func(x api.Site) bool {
		return slices.Contains(k.hops, netutil.NextHopKey(x.Key)) && !isRouterHop(&x, merged.Reroutes)
	})
	slices.Sort(k.hops)
	k.hops = slices.Compact(k.hops)
	k.hopName = k.Name
	if len(k.hops) == 1 {
		k.hopName = netutil.NextHopLabel(k.hops[0])
		if slices.ContainsFunc(known, func(x api.Site) bool {
			return netutil.NextHopMatches(x.Key, k.hopName) && netutil.NextHopKey(x.Key) != k.hops[0]
		}) {
			k.hopName = k.hops[0]
		}
	} else if slices.ContainsFunc(k.hops, func(hop string) bool { return !netutil.NextHopMatches(hop, k.Name) }) {
		k.hopName = ""
	}
}

// isRouterHop reports whether a router names the hosts of a destination, as opposed to MX records or a routing override.
func isRouterHop(site *api.Site, reroutes []api.Reroute) bool {
	if site.Recent == nil || !site.Recent.Configured || len(netutil.NextHopHosts(site.Key)) == 0 {
		return false
	}
	return site.Recent.Listed || !slices.ContainsFunc(reroutes, func(r api.Reroute) bool { return netutil.NextHopHasHost(site.Key, r.FirstHost()) })
}

// IsNextHop reports whether the name is that of a destination, or of an unused next hop. all holds every destination.
func (k *SiteInput) IsNextHop(all SitesByNode) bool {
	hasName := func(x api.Site) bool { return netutil.NextHopMatches(x.Key, k.Name) }
	return k.Nodes.HasMatch() || slices.ContainsFunc(withUnusedHops(all.merged(), waitingOf(k.Backlog)), hasName)
}

// NextHops returns the keys of the next hops that the domain's mail waits for, as far as they are known.
func (k *SiteInput) NextHops() []string { return k.domainBacklog().NextHops }

// ChartRequest returns the request for the page's chart.
func (k *SiteInput) ChartRequest() api.ChartRequest {
	return api.ChartRequest{Kind: k.NameKind(), Name: cmp.Or(k.host, k.Name), Period: "day"}
}

// NameKind returns "domain" or "host", depending on how the name is interpreted.
func (k *SiteInput) NameKind() string {
	if k.host != "" {
		return "host"
	}
	return "domain"
}

// QueuedQuery returns the search query for the queued mail on the page.
func (k *SiteInput) QueuedQuery() string {
	if k.hopName != "" {
		return Term("hop", k.hopName)
	}
	return k.Term + " is:open"
}

// domainBacklog returns the backlog of the domain, which is zero if it is not known.
func (k *SiteInput) domainBacklog() api.DomainBacklog {
	if k.Backlog != nil {
		if i := slices.IndexFunc(k.Backlog.Domains, func(w api.DomainBacklog) bool { return strings.EqualFold(w.Domain, k.Name) }); i >= 0 {
			return k.Backlog.Domains[i]
		}
	}
	return api.DomainBacklog{}
}

// idleHeadline returns the headline for a page without queued mail or a failing destination. It says that mail
// is accepted only if recent mail was delivered.
func idleHeadline(input *SiteInput, name Piece, sites []api.Site) (class string, headline Line) {
	if input.Queued == nil || len(input.Queued.Missing) > 0 {
		return "next", NewLine("Information about ", name, " is currently incomplete")
	}
	// The outcomes of the latest hour that has any.
	var last api.Outcomes
	if input.Outcomes != nil {
		for _, h := range input.Outcomes.Hours {
			last = cmp.Or(h.Outcomes, last)
		}
	}
	hostIs := func(state sitestate.State) bool {
		return input.NameKind() == "host" && slices.ContainsFunc(sites, func(x api.Site) bool { return sitestate.Of(&x) == state })
	}
	switch failures := countConsecutiveFailures(input.Latest); {
	case hostIs(sitestate.Rejecting), failures >= sitestate.MinConsecutiveFailures, last.Delivered == 0 && last.Failed+last.Expired+uint64(failures) > 0:
		return "failed", NewLine("Recent mail to ", name, " failed")
	case hostIs(sitestate.Unknown):
		return "next", unknownHeadline(NewLine(name))
	case hostIs(sitestate.Healthy), last.Delivered > 0:
		return "delivered", NewLine(name, " is accepting mail")
	}
	return "plain", NewLine("No mail is queued for ", name)
}

// countConsecutiveFailures returns how many of the newest messages in a search result, which may be nil, have failed since
// the last one that was delivered.
func countConsecutiveFailures(s *api.Search) (n int) {
	for i := 0; s != nil && i < len(s.Messages) && s.Messages[i].State != "delivered"; i++ {
		if hasFailedState(&s.Messages[i]) {
			n++
		}
	}
	return n
}

// hasFailedState reports whether a message was rejected or has expired.
func hasFailedState(m *api.Found) bool {
	return m.State == summary.Failed || m.State == summary.Expired
}

// pageProblem returns the destination whose problem the page reports, or nil. A domain is affected if its
// destination is failing, but not by replies to the recipients of other domains.
func pageProblem(input *SiteInput, sites []api.Site) *api.Site {
	for i := range sites {
		if x := &sites[i]; isFailing(x) || (input.NameKind() == "host" && sitestate.IsProblem(x)) {
			return x
		}
	}
	return nil
}

// NewSitePage builds a destination's page. canOperate is whether the user can perform actions.
func NewSitePage(c Clock, input *SiteInput, canOperate bool) Site {
	all := input.Nodes.merged()
	all.Suspensions = slices.DeleteFunc(slices.Clone(all.Suspensions), func(o api.SiteSuspension) bool { return o.Subject != "site" && o.Subject != "domain" })
	problem := pageProblem(input, all.Sites)
	out := Site{Limits: limitRows(input.Nodes, all.Sites), Overrides: describeOverrides(c, all), Missing: input.missing()}
	out.Hosts, out.Rules = hostRows(c, all.Sites)
	deferrals := groupReplies(c, input.Queued, input.QueuedQuery(), stateDeferred, func(*api.Found) bool { return true })
	out.Replies = append(deferrals, rejectionRows(c, input, all.Sites)...)
	out.NoReplies = NewLine("No mail has recently been deferred or rejected here.")
	if input.NameKind() == "host" && problem == nil && len(deferrals) == 0 {
		out.Replies = append(pastDeferralRows(c, all.Sites), out.Replies...)
	}
	if (input.Queued != nil && input.Queued.Cursor != "") || (input.Latest != nil && input.Latest.Cursor != "") {
		out.Sample = "Based on the latest 100 messages."
	}
	out.Class, out.Headline = siteHeadline(c, input, all, len(deferrals) > 0)
	var failing *api.Site
	if problem != nil && isFailing(problem) {
		host, reply, _ := strings.Cut(problem.Reason, ": ")
		out.NoReplies = NewLine("The last attempt, at ", Untrusted(host), ", failed: ", replyText("", reply), ".")
		if !problem.MailSuspended {
			failing = problem
		}
	}
	out.Detail = siteDetails(c, input, failing)
	switch {
	case problem != nil && problem.MailSuspended:
		out.Detail = NewLine(out.Detail, " The last attempt failed. ", api.SuspendedOutageAdvice)
	case problem != nil:
		out.Detail = NewLine(out.Detail, " ", siteAdvice(problem))
	case slices.ContainsFunc(all.Sites, isLimiting):
		out.Detail = NewLine(out.Detail, " ", api.RateLimitAdvice)
	}
	out.Actions = siteButtons(input, all, canOperate)
	if !input.shared { // the statistics have hosts without ports
		out.Day = dayChart(c, input.NameKind(), input.Day)
	}
	return out
}

// siteHeadline returns the headline of a destination's page, and its class. hasDeferrals is whether an attempt has
// failed for any of its queued mail.
func siteHeadline(c Clock, input *SiteInput, all *api.Sites, hasDeferrals bool) (class string, headline Line) {
	name := Untrusted(SiteName(input.Name))
	problem := pageProblem(input, all.Sites)
	limiting := slices.IndexFunc(all.Sites, isLimiting)
	hasMail := input.Queued != nil && len(input.Queued.Messages) > 0
	switch {
	case len(all.Reroutes) > 0 && all.Reroutes[0].NextHop != "": // neither its state nor its suspension affects the mail
		return "held", NewLine("Mail to ", name, " is rerouted")
	case len(all.Suspensions) > 0:
		return "held", NewLine("Mail to ", name, " is suspended")
	case problem != nil:
		state, _ := siteState(c, problem)
		return state.Class(), NewLine(culprit(input, problem, all.Sites), " ", describeProblem(problem), " (", c.Since(problemStart(problem)), ")")
	case len(all.Reroutes) > 0:
		return "held", NewLine("Mail to ", name, " is rerouted")
	case limiting >= 0:
		return "deferred", NewLine(culprit(input, &all.Sites[limiting], all.Sites), " is limiting our rate")
	case hasMail && !hasDeferrals && isDelivering(all.Sites):
		return "delivered", NewLine("Mail is being delivered to ", name)
	case hasMail:
		return "deferred", NewLine("Mail waits for ", name)
	}
	return idleHeadline(input, name, all.Sites)
}

// culprit returns the start of a sentence about the problem of site. A domain answers for its MX hosts, but not for a
// next hop that we have chosen.
func culprit(input *SiteInput, site *api.Site, all []api.Site) Line {
	name := Untrusted(SiteName(input.Name))
	switch isDomain := input.NameKind() == "domain"; {
	case isDomain && site.Recent != nil && site.Recent.Configured:
		return NewLine("Mail to ", name, " waits, because the next hop ", Untrusted(indexSites(all).name(site)))
	case !isDomain && len(all) > 1:
		return NewLine(Untrusted(indexSites(all).name(site)))
	}
	return NewLine(name)
}

// isLimiting reports whether a destination is limiting our rate.
func isLimiting(site api.Site) bool { return sitestate.Of(&site) == sitestate.Limiting }

// isDelivering reports whether the last result at one of the destinations was a delivery.
func isDelivering(sites []api.Site) bool {
	return slices.ContainsFunc(sites, func(x api.Site) bool { return sitestate.Of(&x) == sitestate.Healthy })
}

// hostRows returns the hosts of a single destination, or a link to each of several, and a sentence about the
// rules that limit them.
func hostRows(c Clock, sites []api.Site) (rows []Tile, rules Line) {
	index := indexSites(sites)
	for i := range sites {
		x := &sites[i]
		state, _ := siteState(c, x)
		if len(sites) > 1 || len(x.Hosts) < 2 {
			rows = append(rows, Tile{Name: NewLine(index.link(x)), State: state})
		} else {
			for _, h := range x.Hosts {
				rows = append(rows, Tile{Name: NewLine(Untrusted(h)), State: state})
			}
		}
		if len(x.Rules) > 0 {
			rules = NewLine("Limits set by rules: ", Untrusted(strings.Join(x.Rules, ", ")), ".")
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
			row := Limit{Node: node, Connections: formatConnections(x), Waiting: FormatCount(uint64(x.Waiting))}
			if len(all) > 1 {
				row.Site = NewLine(Untrusted(index.name(x)))
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// siteDetails says how much mail is queued for a destination and when it is tried next.
func siteDetails(c Clock, input *SiteInput, failing *api.Site) Line {
	l := domainDetails(c, input)
	if input.NameKind() == "host" {
		l = hopDetails(c, input)
	}
	if len(input.missing()) > 0 {
		l = NewLine(l, " Part of the queue could not be counted.")
	}
	if failing != nil && failing.BackoffUntil != nil {
		l = NewLine(l, " One message will be tried ", c.In(failing.BackoffUntil.Time), "; if it succeeds, the rest follow.")
	}
	return l
}

// noQueuedMail and unknownQueuedMail describe a destination without a count.
const noQueuedMail, unknownQueuedMail = "No messages are queued for this destination.", "The amount of queued mail is currently unknown."

// hopDetails says how much mail waits for each of the page's next hops.
func hopDetails(c Clock, input *SiteInput) (l Line) {
	w := waitingOf(input.Backlog)
	hops := input.hops
	if len(hops) == 0 {
		hops = []string{input.Name}
	}
	unknown := false
	for _, hop := range hops {
		amount := w.ForHop(hop)
		if amount.Messages == 0 {
			unknown = unknown || amount.AtLeast
			continue
		}
		if len(l) > 0 {
			l = NewLine(l, " ")
		}
		l = NewLine(l, describeAmount(amount))
		if len(hops) > 1 {
			l = NewLine(l, " for ", NameLink(SiteURL(hop), SiteName(hop)))
		}
		l = NewLine(l, ", the oldest for ", c.Ago(w.Hop(hop).Oldest.Time), ".")
	}
	switch {
	case len(l) == 0 && unknown:
		l = NewLine(unknownQueuedMail)
	case len(l) == 0:
		l = NewLine(noQueuedMail)
	}
	return NewLine(l, backlogAgeNote(c, input.Backlog))
}

// domainDetails says how much mail is queued for a domain.
func domainDetails(c Clock, input *SiteInput) Line {
	if input.Queued == nil {
		return NewLine(unknownQueuedMail)
	}
	n := uint64(len(input.Queued.Messages))
	var l Line
	switch w := input.domainBacklog(); {
	case n == 0 && len(input.Queued.Missing) > 0:
		l = NewLine(unknownQueuedMail)
	case n == 0:
		l = NewLine(noQueuedMail)
	case input.Queued.Cursor == "":
		l = NewLine(describeAmount(api.WaitingCount{Messages: n, AtLeast: len(input.Queued.Missing) > 0}),
			", the oldest for ", c.Ago(input.Queued.Messages[n-1].At.Time), ".")
	case w.Recipients > 0:
		l = NewLine("Mail for ", Plural(uint64(w.Recipients), "recipient", "recipients"),
			" is queued, the oldest for ", c.Ago(w.Oldest.Time), ".", backlogAgeNote(c, input.Backlog))
	default:
		l = NewLine("More than ", FormatMessageCount(n), " are queued.")
	}
	return l
}

// missing returns the reasons why the page's count of queued mail is incomplete.
func (k *SiteInput) missing() []string {
	if w := waitingOf(k.Backlog); k.NameKind() == "host" && w != nil {
		return w.Missing
	}
	if k.Queued != nil {
		return k.Queued.Missing
	}
	return nil
}

// siteButtons returns the actions and links of a destination's page.
func siteButtons(input *SiteInput, all *api.Sites, canOperate bool) (actions []Button) {
	isDomain := input.NameKind() == "domain"
	hasMail := input.Queued != nil && len(input.Queued.Messages) > 0 && (isDomain || input.hopName != "")
	query := escape(input.QueuedQuery())
	if canOperate {
		if hasMail {
			actions = append(actions, Button{Name: "Retry now…", To: "/act/retry?q=" + query})
		}
		actions = append(actions, suspensionButtons(input.Name, all.Suspensions)...)
		if isDomain && !strings.ContainsAny(input.Name, " :") {
			actions = append(actions, Button{Name: "Reroute…", To: SiteURL(input.Name) + "/reroute"})
		} else if input.reroutable && input.hopName != "" {
			actions = append(actions, Button{Name: "Reroute…", To: RerouteHopURL(input.hopName)})
		}
		if !isDomain && hasMail {
			actions = append(actions, Button{Name: "Reroute only queued mail…", To: "/act/reroute?q=" + query})
		}
		if len(all.Reroutes) > 0 {
			actions = append(actions, Button{Name: "Undo reroute…", To: undoRerouteURL(&all.Reroutes[0])})
		}
		if host := capturedHost(input, all.Sites); host != "" {
			actions = append(actions, Button{Name: "Transcript…", To: captureFormURL("next-hop", host)})
		}
	}
	switch {
	case hasMail && (input.Queued.Cursor != "" || len(input.Queued.Missing) > 0):
		actions = append(actions, Button{Name: "View messages", To: "/messages?q=" + query})
	case hasMail:
		actions = append(actions, Button{Name: "View " + FormatMessageCount(uint64(len(input.Queued.Messages))), To: "/messages?q=" + query})
	}
	return append(actions, Button{Name: "Charts", To: ChartsURL(input.NameKind(), input.ChartRequest().Name, "day")})
}

// suspensionButtons returns a button that ends each of the suspensions on the page of name and, unless one of them
// is for that name or the page's next hop, a button that starts one.
func suspensionButtons(name string, all []api.SiteSuspension) (buttons []Button) {
	suspended := false
	for _, o := range all {
		b := Button{Name: "Resume…", To: resumeURL(o)}
		isOwn := strings.EqualFold(o.Name, name) || (o.Subject == "site" && (netutil.NextHopMatches(name, o.Name) || netutil.NextHopMatches(o.Name, name)))
		if !isOwn || len(all) > 1 {
			b.Name = "Resume " + RevealHidden(SiteName(o.Name)) + "…"
		}
		suspended = suspended || isOwn
		if !slices.Contains(buttons, b) {
			buttons = append(buttons, b)
		}
	}
	if !suspended {
		buttons = append(buttons, Button{Name: "Suspend…", To: SiteURL(name) + "/suspend"})
	}
	return buttons
}

// capturedHost returns the host whose sessions carry the page's mail, or "" if none is known.
func capturedHost(input *SiteInput, sites []api.Site) string {
	if input.host != "" {
		return input.host
	}
	if len(sites) > 0 && len(sites[0].Hosts) > 0 {
		return sites[0].Hosts[0]
	}
	if input.Latest != nil {
		if i := slices.IndexFunc(input.Latest.Messages, func(m api.Found) bool { return m.Host != "" }); i >= 0 {
			return input.Latest.Messages[i].Host
		}
	}
	return ""
}

// describeOverrides describes a destination's suspensions, routing overrides and adaptive throttling.
func describeOverrides(c Clock, s *api.Sites) (all []Line) {
	for _, o := range s.Suspensions {
		all = append(all, NewLine(describeSuspended(o), " has been suspended ", describeSuspension(c, o)))
	}
	for i := range s.Reroutes {
		all = append(all, NewLine("Rerouted ", describeReroute(c, &s.Reroutes[i])))
	}
	for _, x := range s.Throttles {
		var subject struct {
			Rule  string  `json:"Rule"`
			Reply string  `json:"Reply"`
			Avoid string  `json:"Avoid"`
			Scale float64 `json:"Scale"`
		}
		_ = json.Unmarshal(x.Details, &subject)
		l := NewLine("Throttled by the rule “", Untrusted(subject.Rule), "” ", c.Since(x.At.Time), ", after the reply ", Quoted(subject.Reply))
		switch {
		case subject.Avoid != "":
			l = NewLine("Not sending from source ", Untrusted(subject.Avoid), " ", c.Since(x.At.Time), ", after the reply ", Quoted(subject.Reply))
		case subject.Scale > 0 && subject.Reply == "":
			l = NewLine("Delivery is going well: limits have been at ", strconv.Itoa(int(100*subject.Scale)),
				"% of those in the rule “", Untrusted(subject.Rule), "” ", c.Since(x.At.Time))
		}
		all = append(all, l)
	}
	return all
}
