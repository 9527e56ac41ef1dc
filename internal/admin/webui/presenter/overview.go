package presenter

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
)

// Known is the input of the overview. Parts that are not available are nil.
type Known struct {
	// May is whether the user can perform actions.
	May    bool
	Status *api.Status
	Totals *api.Totals
	Sites  Everywhere
	// Backlog is the queued mail by domain, and Day the statistics of the last 24 hours.
	Backlog *api.Backlog
	Day     *api.Chart
	// Held and Doubts are search results for held and in-doubt messages.
	Held, Doubts *api.Search
}

// Overview is the data of the overview page.
type Overview struct {
	Headline Line
	Todo     []Todo
	// Notes say which data is missing.
	Notes   []Line
	Figures []Figure
	Waiting []WaitingRow
	// Nowhere is a note on the backlog table, such as that it is empty or incomplete.
	Nowhere  string
	Day      *Chart
	Outcomes []Outcome
	Nodes    []Node
	// Stop says whether a node can be stopped safely.
	Stop Line
}

// Figure is a labeled number with a link.
type Figure struct{ Word, Number, Small, To string }

// WaitingRow is one row of the backlog table.
type WaitingRow struct {
	Name                     Line
	Recipients, Oldest, Next string
	Reply                    Line
}

// Outcome is a sentence about one kind of delivery outcome.
type Outcome struct {
	State State
	Text  Line
}

// fewSites limits the rows of the backlog table and the failing destinations that are listed.
const fewSites = 5

// OverviewOf builds the overview, which says whether mail is flowing and what needs attention.
func OverviewOf(c Clock, k *Known) Overview {
	o := Overview{Todo: issues(c, k)}
	o.Headline = overviewHeadline(k, len(o.Todo))
	if k.Status != nil {
		o.Nodes = NodesOf(c, k.Status)
		o.Stop = Of(ClusterOf(c, k.Status, false).Headline, ". ", To("/cluster", "View cluster"))
	}
	if t := k.Totals; t != nil {
		o.Figures = []Figure{
			{"Messages in the queue", Count(t.Total), "", SearchURL("is:open")}, {"Deferred", Count(t.Deferred), "", SearchURL("is:deferred")},
			{"Being sent", Count(t.InFlight), "", SearchURL("is:sending")}, {"Due now", Count(t.Due), "", SearchURL("is:due")}, {"Held", Count(t.Held), "", SearchURL("is:held")},
		}
	}
	o.Notes = missingDataNotes(k)
	o.Waiting, o.Nowhere = backlogRows(c, k.Backlog)
	o.Day, o.Outcomes = dayChart(c, "", k.Day), dayOutcomes(k.Day)
	return o
}

// backlogRows returns the rows of the backlog table and a note about it.
func backlogRows(c Clock, b *api.Backlog) (rows []WaitingRow, nowhere string) {
	if b == nil {
		return nil, "Counting queued mail…"
	}
	for i, w := range b.Domains {
		if i == fewSites && len(b.Domains) > fewSites+1 {
			rows = append(rows, remainingDomainsRow(c, b))
			break
		}
		rows = append(rows, WaitingRow{
			Name: Of(Leading(SiteURL(w.Domain), w.Domain)), Recipients: Count(uint64(w.Recipients)), Oldest: c.Ago(w.Oldest.Time), Next: c.formatDue(w.Next), Reply: replyLine(w.Reply),
		})
	}
	switch {
	case len(b.Missing) > 0:
		nowhere = "Results may be incomplete: " + Visible(strings.Join(b.Missing, "; "))
	case len(rows) == 0:
		nowhere = "No mail is waiting."
	}
	return rows, strings.TrimSpace(nowhere + backlogAgeNote(c, b).String())
}

// remainingDomainsRow sums the domains beyond the first fewSites into one row.
func remainingDomainsRow(c Clock, b *api.Backlog) WaitingRow {
	n, oldest := 0, c.Now
	var next *api.Time
	for _, w := range b.Domains[fewSites:] {
		n += w.Recipients
		if w.Oldest.Before(oldest) {
			oldest = w.Oldest.Time
		}
		next = earlier(next, w.Next)
	}
	return WaitingRow{
		Name:       Of(To(SearchURL("is:open"), fmt.Sprintf("%d more domains", max(b.Count, len(b.Domains))-fewSites))),
		Recipients: Count(uint64(n)), Oldest: c.Ago(oldest), Next: c.formatDue(next),
	}
}

// formatDue formats an optional due time: a dash if it is nil, and "now" if it has passed.
func (c Clock) formatDue(t *api.Time) string {
	switch {
	case t == nil:
		return "–"
	case !t.After(c.Now):
		return "now"
	}
	return c.In(t.Time)
}

// replyLine formats a reply or error, or returns nil if it is empty.
func replyLine(reply string) Line {
	if reply == "" {
		return nil
	}
	return Of(replyText("", reply))
}

// overviewHeadline says whether mail is flowing. It is if every shard has a leader, some shard accepts mail
// and no mail has been due for long.
func overviewHeadline(k *Known, todo int) Line {
	if k.Status == nil {
		return Of("Mail status is unknown: the cluster is not responding")
	}
	var stuck, gone []Piece
	led, alone := 0, 0
	for _, s := range k.Status.Shards {
		if s.Leader == "" {
			stuck = append(stuck, Piece{Text: fmt.Sprint(s.ID)})
		} else {
			led++
		}
		if s.OneZone {
			alone++
		}
	}
	for _, n := range k.Status.Nodes {
		if !n.Alive {
			gone = append(gone, Piece{Text: n.Name})
		}
	}
	late := slices.ContainsFunc(k.Status.Alarms, func(a api.Alarm) bool { return a.Name == "QuorumtaMailDoesNotMove" })
	switch {
	case led == 0:
		return Of("The cluster is not accepting mail", downNodesSuffix(gone))
	case len(stuck) == 1:
		return Of("Mail in shard ", stuck[0], " is delayed", downNodesSuffix(gone))
	case len(stuck) > 1:
		return Of("Mail in shards ", joinList(9, stuck), " is delayed", downNodesSuffix(gone))
	case alone == led:
		return Of("The cluster is not accepting new mail: it cannot replicate to a second zone")
	case commonRejection(k.Status.Nodes) != "":
		return Of("The cluster is not accepting new mail: ", Visible(commonRejection(k.Status.Nodes)))
	case late:
		return Of("Mail is being accepted, but delivery is stalled")
	case todo == 0:
		return Of("Mail is flowing.")
	case todo == 1:
		return Of("Mail is flowing. 1 issue needs attention.")
	}
	return Of("Mail is flowing. ", todo, " issues need attention.")
}

// commonRejection returns one node's reason for rejecting mail if all live nodes reject it, and otherwise "".
func commonRejection(nodes []api.Node) (reason string) {
	for _, n := range nodes {
		switch {
		case !n.Alive || n.Witness:
		case n.NotReady.RejectsMail():
			reason = n.NotReady.Detail
		default:
			return ""
		}
	}
	return reason
}

// downNodesSuffix returns a clause such as ": n1 is down", or nil if no node is.
func downNodesSuffix(gone []Piece) Line {
	switch len(gone) {
	case 0:
		return nil
	case 1:
		return Of(": ", gone[0], " is down")
	}
	return Of(": ", joinList(9, gone), " are down")
}

// issues lists what needs attention: alerts, failing or suspended destinations, and in-doubt or held messages.
func issues(c Clock, k *Known) (all []Todo) {
	if k.Status != nil {
		for _, a := range k.Status.Alarms {
			if slices.Contains([]string{"QuorumtaNextHostAway", "QuorumtaSiteFails", "QuorumtaMailIsOld"}, a.Name) {
				continue // its destination is reported below
			}
			t := alertTodo(c, k.Status, &a)
			t.Text, t.Link = Of(t.Text, " ", t.Do), Of(To("/cluster", "View cluster"))
			all = append(all, t)
		}
	}
	all = append(all, siteIssues(c, k.Sites.merged(), k.Backlog, k.May)...)
	if d := k.Doubts; d != nil && len(d.Messages) > 0 {
		all = append(all, Todo{
			Class: "doubt", What: Of(resultCount(d), " in doubt"), Text: Of(": a node stopped during delivery, so the outcome is unknown. Another attempt may create duplicates."),
			Link: Of(To(SearchURL("is:in-doubt"), "Review messages")),
		})
	}
	if h := k.Held; h != nil && len(h.Messages) > 0 {
		t := Todo{Class: "held", What: Of(resultCount(h), " on hold"), Text: Of("."), Link: Of(To(SearchURL("is:held"), "View messages"))}
		if h.Cursor == "" {
			t.Text = Of(". ", heldSince(c, h))
		} else if k.Totals != nil && k.Totals.Held > 1 { // the search results are incomplete
			t.What = Of(Messages(k.Totals.Held), " are on hold")
		}
		all = append(all, t)
	}
	return all
}

// heldSince says when the oldest held message was accepted.
func heldSince(c Clock, h *api.Search) string {
	came := h.Messages[len(h.Messages)-1].At.Time
	if len(h.Messages) == 1 {
		return "It was accepted " + c.In(came) + "."
	}
	return "The oldest was accepted " + c.In(came) + "."
}

// resultCount words the number of results as "2 messages are" or "More than 100 messages are".
func resultCount(s *api.Search) string {
	n := uint64(len(s.Messages))
	switch {
	case s.Cursor != "":
		return "More than " + Messages(n) + " are"
	case n == 1:
		return "1 message is"
	}
	return Messages(n) + " are"
}

// soleDomain returns the recipient domain that a destination is failing for, or "" unless there is exactly
// one. Users know the domain better than its hosts.
func soleDomain(s *api.Site, b *api.Backlog) (domain string) {
	if b == nil {
		return ""
	}
	for _, w := range b.Domains {
		if w.Reply == "" || !slices.Contains(s.Hosts, w.Host) || !strings.HasSuffix(s.Why, w.Reply) {
			continue
		}
		if domain != "" {
			return ""
		}
		domain = w.Domain
	}
	return domain
}

// siteIssues lists the failing destinations, largest backlog first, followed by suspensions and routing
// overrides. may is whether the user can perform actions.
func siteIssues(c Clock, s *api.Sites, b *api.Backlog, may bool) (all []Todo) {
	known := s.Sites
	sites := slices.DeleteFunc(slices.Clone(known), func(s api.Site) bool { return !isFailing(&s) })
	slices.SortStableFunc(sites, func(a, b api.Site) int { return cmp.Compare(b.Waiting, a.Waiting) })
	for i, s := range sites {
		if i == fewSites {
			all = append(all, Todo{Class: "deferred", What: Of(Count(uint64(len(sites)-i)), " more destinations are failing"), Text: Of("."), Link: Of(To("/sites", "View destinations"))})
			break
		}
		name, page := SiteName(s.Key, s.Hosts), sitePage(s.Key, s.Hosts)
		if domain := soleDomain(&s, b); domain != "" {
			name, page = domain, SiteURL(domain)
		}
		t := Todo{Class: "deferred", What: Of(Named(name), " ", describeFailure(s.Why)), Link: Of(To(page, "View destination"))}
		if s.Failing != nil {
			t.Text = Of(" (", c.Since(s.Failing.Time), ")")
		}
		t.Text = Of(t.Text, ". ")
		switch n := queuedRecipients(&s, known, b); {
		case n > 0:
			t.Text = Of(t.Text, "Mail for ", Some(n, "recipient", "recipients"), " is queued. ")
		case s.Waiting == 1:
			t.Text = Of(t.Text, "1 message is queued. ")
		case s.Waiting > 1:
			t.Text = Of(t.Text, "At least ", Messages(uint64(s.Waiting)), " are queued. ") // a node counts only its active queue
		}
		if s.Suspended != nil {
			t.Text = Of(t.Text, "Next attempt ", c.In(s.Suspended.Time), ".")
		}
		all = append(all, t)
	}
	for _, o := range s.Orders {
		t := Todo{Class: "held", What: Of(cmp.Or(subjectLabels[o.Subject].words, "Mail to destination "), Named(o.Name), " has been suspended"), Text: Of(" by ", Named(o.By), " ", c.Since(o.At.Time), "."), Link: Of(To(SiteURL(o.Name), "View destination"))}
		switch {
		case o.Subject == "site" || o.Subject == "domain" && !may:
		case may:
			t.Link = Of(To(OrderURL(o.Subject, o.Name, "resume"), "Resume…"))
		default:
			t.Link = Of(To(SearchURL(Term(map[string]string{"login": "login", "sender": "from"}[o.Subject], o.Name)+" is:open"), "View messages"))
		}
		if o.Why != "" {
			t.Text = Of(" by ", Named(o.By), " ", c.Since(o.At.Time), ": ", Quoted(o.Why))
		}
		all = append(all, t)
	}
	return append(all, rerouteIssues(c, s)...)
}

// rerouteIssues returns an issue for each routing override.
func rerouteIssues(c Clock, s *api.Sites) (all []Todo) {
	for i := range s.Reroutes {
		r := &s.Reroutes[i]
		all = append(all, Todo{
			Class: "held", What: Of("Mail to ", Named(r.Domain), " has been rerouted"), Text: Of(" ", describeReroute(c, r)), Link: Of(To(SiteURL(r.Domain), "View destination")),
		})
	}
	return all
}

// describeReroute describes a routing override: its hosts, author, period and reason.
func describeReroute(c Clock, r *api.Reroute) Line {
	l := Of("to ", Named(strings.Join(r.Hosts, ", ")), " by ", Named(r.By))
	if r.At != nil {
		l = Of(l, " ", c.Since(r.At.Time))
	}
	if r.Until != nil {
		l = Of(l, ", until ", c.At(r.Until.Time))
	}
	if r.Why != "" {
		l = Of(l, ": ", Quoted(r.Why))
	}
	return l
}

// describeFailure turns a destination's last error, "host: reply", into a phrase such as "is not responding".
func describeFailure(why string) string {
	_, reply, _ := strings.Cut(why, ": ")
	switch {
	case strings.Contains(reply, "refused"):
		return "is refusing connections"
	case strings.Contains(reply, "timeout"), strings.Contains(reply, "timed out"):
		return "is not responding"
	case code.MatchString(reply):
		return "is not accepting mail: " + Why("", reply)
	}
	return "is unreachable"
}

// missingDataNotes says which shards or nodes did not respond, so that partial numbers are not mistaken for
// totals.
func missingDataNotes(k *Known) (notes []Line) {
	if k.Totals == nil {
		notes = append(notes, Of("The queue size is unknown because the shards are not responding."))
	} else if n := len(k.Totals.Stale); n > 0 {
		notes = append(notes, Of("These counts may omit recent mail in ", Some(uint64(n), "shard", "shards"), " without a leader."))
	}
	if l := k.Sites.unresponsiveNote(); len(l) > 0 {
		notes = append(notes, l)
	}
	return notes
}
