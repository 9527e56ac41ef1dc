package presenter

import (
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
	// Backlog is the queued mail by domain, Day the statistics of the last 24 hours and Live those of the last
	// 15 minutes.
	Backlog   *api.Backlog
	Day, Live *api.Chart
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
	Live     []*Chart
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
	// Source says where the reply came from, if not from a remote host.
	Reply  Line
	Source string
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
	sites := k.Sites.merged()
	blocked, retried := backlogIssues(c, sites.Sites, k)
	o := Overview{Todo: issues(c, k, sites, blocked), Live: liveFlowCharts(c, k.Live)}
	if o.Headline = outageHeadline(k); o.Headline == nil {
		o.Headline = flowHeadline(isDeliveryStopped(sites.Sites, k), len(o.Todo), len(retried) > 0)
	}
	o.Todo = append(o.Todo, retried...)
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
		row := WaitingRow{
			Name: Of(Leading(SiteURL(w.Domain), w.Domain)), Recipients: Count(uint64(w.Recipients)), Oldest: c.Ago(w.Oldest.Time), Next: c.formatDue(w.Next), Reply: replyLine(w.Reply),
		}
		if isLocalKind(w.Error) {
			row.Source = fromThisRelay
		}
		rows = append(rows, row)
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

// outageHeadline says why the cluster is not accepting or delivering mail. It returns nil if every shard has a
// leader, some shard accepts mail and no mail has been due for long.
func outageHeadline(k *Known) Line {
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
	}
	return nil
}

// flowHeadline returns the headline for a cluster that accepts mail. stopped is whether problems keep all mail
// from being delivered, and deferrals whether remote hosts have deferred some.
func flowHeadline(stopped bool, issues int, deferrals bool) Line {
	switch {
	case stopped:
		return Of("Mail is being accepted, but not delivered. ", needAttention(issues), ".")
	case issues > 0:
		return Of("Mail is flowing. ", needAttention(issues), ".")
	case deferrals:
		return Of("Mail is flowing. Some recipients are deferred.")
	}
	return Of("Mail is flowing.")
}

// needAttention words a number of issues as "2 issues need attention".
func needAttention(n int) string {
	return Some(uint64(n), "issue needs", "issues need") + " attention"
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

// issues lists what needs attention: alerts, destinations with problems, the given issues of the backlog,
// suspensions, and in-doubt or held messages.
func issues(c Clock, k *Known, sites *api.Sites, backlog []Todo) (all []Todo) {
	if k.Status != nil {
		for _, a := range k.Status.Alarms {
			if isAboutProblem(&a, sites.Sites) {
				continue // its destination is reported below
			}
			t := alertTodo(c, k.Status, &a)
			t.Link = Of(To("/cluster", "View cluster"))
			all = append(all, t)
		}
	}
	all = slices.Concat(all, siteIssues(c, sites.Sites, k.Backlog, k.Status), backlog, orderIssues(c, sites, k.May))
	if d := k.Doubts; d != nil && len(d.Messages) > 0 {
		all = append(all, Todo{
			Class: "doubt", What: Of(resultCount(d), " in doubt"), Text: Of(": a node stopped during delivery, so the outcome is unknown. Another attempt may create duplicates."),
			Link: Of(To(SearchURL("is:in-doubt"), "Review messages")),
		})
	}
	if h := k.Held; h != nil && len(h.Messages) > 0 {
		t := Todo{Class: "held", What: Of(resultCount(h), " on hold"), Text: Of("."), Do: Of("Held mail stays queued until it is released or removed."), Link: Of(To(SearchURL("is:held"), "View messages"))}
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
