package presenter

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
)

// OverviewInput is the input of the overview. Parts that are not available are nil.
type OverviewInput struct {
	// CanOperate is whether the user can perform actions.
	CanOperate bool
	Status     *api.Status
	Totals     *api.QueueTotals
	Sites      SitesByNode
	// Backlog is the queued mail by domain, Day the statistics of the last 24 hours and Live those of the last
	// 15 minutes.
	Backlog   *api.Backlog
	Day, Live *api.Chart
	// Held and InDoubt are search results for held and in-doubt messages.
	Held, InDoubt *api.Search
}

// Overview is the data of the overview page.
type Overview struct {
	Headline Line
	// Class colors the headline unless mail is flowing.
	Class string
	// Issues need attention, and Notices do not.
	Issues, Notices []Issue
	// Notes say which data is missing.
	Notes   []Line
	Figures []Figure
	Waiting []WaitingRow
	// BacklogNote is a note on the backlog table, such as that it is empty or incomplete.
	BacklogNote string
	Day         *Chart
	Live        []*Chart
	Outcomes    []Outcome
	Nodes       []Node
	// Stop says whether a node can be stopped safely.
	Stop Line
}

// Figure is a labeled number with a link.
type Figure struct{ Label, Number, Small, To string }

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

// maxShownSites limits the rows of the backlog table and the failing destinations that are listed.
const maxShownSites = 5

// NewOverviewPage builds the overview, which says whether mail is flowing and what needs attention.
func NewOverviewPage(c Clock, input *OverviewInput) Overview {
	sites := input.Sites.merged()
	blocked, retried := backlogIssues(c, sites.Sites, input)
	o := Overview{Live: liveFlowCharts(c, input.Live)}
	for _, t := range slices.Concat(overviewIssues(c, input, sites, blocked), retried) {
		if t.Class == noticeClass {
			o.Notices = append(o.Notices, t)
		} else {
			o.Issues = append(o.Issues, t)
		}
	}
	o.Headline = overviewHeadline(input.Status.Verdict(), len(o.Issues), len(retried) > 0)
	if verdict := input.Status.Verdict(); verdict != api.VerdictFlowing {
		// Class selects the headline's color: a suspension or a problem that is not critical looks like a deferral.
		o.Class = "failed"
		if input.Status != nil && slices.ContainsFunc(input.Status.Problems, func(a api.Alert) bool { return a.Impact == verdict && !a.Critical }) {
			o.Class = "deferred"
		}
		if input.Status.IsSuspended() {
			o.Class = "deferred"
		}
	}
	if input.Status != nil {
		o.Nodes = NodeRows(c, input.Status)
		o.Stop = NewLine(NewClusterPage(c, input.Status, false).Stop, ". ", TextLink("/cluster", "View cluster"))
	}
	if input.Totals != nil {
		o.Figures = queueFigures(input.Totals, waitingOf(input.Backlog))
	}
	o.Notes = missingDataNotes(input)
	o.Waiting, o.BacklogNote = backlogRows(c, input.Backlog)
	o.Day = dayChart(c, "", input.Day)
	o.Outcomes = dayOutcomes(input.Day)
	return o
}

// queueFigures returns the number of queued messages in each state. w may be nil.
func queueFigures(t *api.QueueTotals, w *api.WaitingMail) []Figure {
	var suspended uint64
	if w != nil {
		suspended = min(w.SuspendedDue, t.Due)
	}
	all := []Figure{
		{"Messages in the queue", FormatCount(t.Total), "", SearchURL("is:open")}, {"Deferred", FormatCount(t.Deferred), "", SearchURL("is:deferred")},
		{"Being sent", FormatCount(t.InFlight), "", SearchURL("is:sending")}, {"Due now", FormatCount(t.Due - suspended), "", SearchURL("is:due")}, {"Held", FormatCount(t.Held), "", SearchURL("is:held")},
	}
	if suspended > 0 {
		all = append(all, Figure{"Suspended", FormatCount(suspended), "", "/sites"})
	}
	return all
}

// backlogRows returns the rows of the backlog table and a note about it.
func backlogRows(c Clock, b *api.Backlog) (rows []WaitingRow, note string) {
	if b == nil {
		return nil, "Counting queued mail…"
	}
	for i, w := range b.Domains {
		if i == maxShownSites && len(b.Domains) > maxShownSites+1 {
			rows = append(rows, remainingDomainsRow(c, b))
			break
		}
		row := WaitingRow{
			Name: NewLine(NameLink(SiteURL(w.Domain), w.Domain)), Recipients: FormatCount(uint64(w.Recipients)), Oldest: c.Ago(w.Oldest.Time), Next: c.formatDue(w.NextAttempt), Reply: replyLine(w.Reply),
		}
		if isLocalKind(w.Error) {
			row.Source = fromThisRelay
		}
		rows = append(rows, row)
	}
	switch {
	case len(b.Missing) > 0:
		note = "Results may be incomplete: " + RevealHidden(strings.Join(b.Missing, "; "))
	case len(rows) == 0:
		note = "No mail is waiting."
	}
	return rows, strings.TrimSpace(note + backlogAgeNote(c, b).String())
}

// remainingDomainsRow sums the domains beyond the first maxShownSites into one row.
func remainingDomainsRow(c Clock, b *api.Backlog) WaitingRow {
	n := 0
	oldest := c.Now
	var next *api.Time
	for _, w := range b.Domains[maxShownSites:] {
		n += w.Recipients
		if w.Oldest.Before(oldest) {
			oldest = w.Oldest.Time
		}
		next = earlier(next, w.NextAttempt)
	}
	return WaitingRow{
		Name:       NewLine(TextLink(SearchURL("is:open"), fmt.Sprintf("%d more domains", max(b.Count, len(b.Domains))-maxShownSites))),
		Recipients: FormatCount(uint64(n)), Oldest: c.Ago(oldest), Next: c.formatDue(next),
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
	return NewLine(replyText("", reply))
}

// overviewHeadline returns the verdict. If mail is flowing, it adds the number of issues, or whether remote hosts have
// deferred some.
func overviewHeadline(verdict string, issues int, deferrals bool) Line {
	switch {
	case verdict != api.VerdictFlowing:
		return NewLine(RevealHidden(verdict))
	case issues > 0:
		return NewLine(verdict, ". ", describeIssueCount(issues), ".")
	case deferrals:
		return NewLine(verdict, ". Some recipients are deferred.")
	}
	return NewLine(verdict, ".")
}

// describeIssueCount words a number of issues as "2 issues need attention".
func describeIssueCount(n int) string {
	return Plural(uint64(n), "issue needs", "issues need") + " attention"
}

// overviewIssues lists what needs attention: the cluster's problems, the given issues of the backlog,
// suspensions, a configuration on trial, and in-doubt or held messages.
func overviewIssues(c Clock, input *OverviewInput, sites *api.Sites, backlog []Issue) (all []Issue) {
	all = slices.Concat(problemIssues(c, input, sites.Sites), backlog, suspensionIssues(c, sites, waitingOf(input.Backlog), input.CanOperate), unconfirmedPushIssues(c, input.Status))
	if d := input.InDoubt; d != nil && len(d.Messages) > 0 {
		all = append(all, Issue{
			Class: "doubt", Title: NewLine(describeResultCount(d), " in doubt"), Text: NewLine(": a node stopped during delivery, so the outcome is unknown. Another attempt may create duplicates."),
			Link: NewLine(TextLink(SearchURL("is:in-doubt"), "Review messages")),
		})
	}
	if h := input.Held; h != nil && len(h.Messages) > 0 {
		t := Issue{Class: "held", Title: NewLine(describeResultCount(h), " on hold"), Text: NewLine("."), Advice: NewLine("Held mail stays queued until it is released or removed."), Link: NewLine(TextLink(SearchURL("is:held"), "View messages"))}
		if h.Cursor == "" {
			t.Text = NewLine(". ", heldSince(c, h))
		} else if input.Totals != nil && input.Totals.Held > 1 { // the search results are incomplete
			t.Title = NewLine(FormatMessageCount(input.Totals.Held), " are on hold")
		}
		all = append(all, t)
	}
	return all
}

// heldSince says when the oldest held message was accepted.
func heldSince(c Clock, h *api.Search) string {
	oldest := h.Messages[len(h.Messages)-1].At.Time
	if len(h.Messages) == 1 {
		return "It was accepted " + c.In(oldest) + "."
	}
	return "The oldest was accepted " + c.In(oldest) + "."
}

// describeResultCount words the number of results as "2 messages are" or "More than 100 messages are".
func describeResultCount(s *api.Search) string {
	n := uint64(len(s.Messages))
	switch {
	case s.Cursor != "":
		return "More than " + FormatMessageCount(n) + " are"
	case n == 1:
		return "1 message is"
	}
	return FormatMessageCount(n) + " are"
}

// missingDataNotes says which shards or nodes did not respond, so that partial numbers are not mistaken for
// totals.
func missingDataNotes(input *OverviewInput) (notes []Line) {
	if input.Totals == nil {
		notes = append(notes, NewLine("The queue size is unknown because the shards are not responding."))
	} else if n := len(input.Totals.Stale); n > 0 {
		notes = append(notes, NewLine("These counts may omit recent mail in ", Plural(uint64(n), "shard", "shards"), " without a leader."))
	}
	if l := input.Sites.unresponsiveNote(); len(l) > 0 {
		notes = append(notes, l)
	}
	return notes
}
