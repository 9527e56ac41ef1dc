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
	// Backlog is the queued mail by domain and next hop.
	Backlog *api.Backlog
	// Chart holds the statistics of Period.
	Period string
	Chart  *api.Chart
	// Held and InDoubt are search results for held and in-doubt messages.
	Held, InDoubt *api.Search
	Applications  *api.ApplicationList
}

// problems returns the cluster's problems, or nil if they are unknown.
func (input *OverviewInput) problems() []api.Alert {
	if input.Status == nil {
		return nil
	}
	return input.Status.Problems
}

// totals returns the size of the queue, or nil. It prefers the count that was taken together with the waiting mail, so
// that the numbers on the page agree.
func (input *OverviewInput) totals() *api.QueueTotals {
	if input.Backlog != nil && input.Backlog.Totals != nil {
		return input.Backlog.Totals
	}
	return input.Totals
}

// Overview is the data of the overview page.
type Overview struct {
	Headline Line
	// Class is that of the headline.
	Class string
	// Issues need attention, and Notices do not.
	Issues, Notices []Issue

	Nodes, NextHops, Applications TileGroup

	Periods []Filter
	Chart   *Chart
	Figures []Figure
	Waiting []WaitingRow
	// QueueNote says that the queue is empty, or that its figures are old or incomplete.
	QueueNote Line
}

// Figure is a labeled number with a link.
type Figure struct{ Label, Number, Small, To string }

// WaitingRow is one row of the backlog table.
type WaitingRow struct {
	Name                     Line
	Recipients, Oldest, Next string
	// Reason is why the last attempt failed.
	Reason string
}

// maxShownSites limits the rows of the backlog table and the failing destinations that are listed.
const maxShownSites = 5

// NewOverviewPage builds the overview, which says whether mail is flowing, whether the cluster can lose a node, and what
// needs attention.
func NewOverviewPage(c Clock, input *OverviewInput) Overview {
	sites := input.Sites.merged()
	blocked, retried := backlogIssues(c, sites.Sites, input)
	o := Overview{
		Nodes: nodeTiles(c, input.Status), NextHops: nextHopTiles(c, input, sites.Sites), Applications: applicationTiles(c, input),
		Chart: outcomeChart(c, "", input.Chart), QueueNote: queueNote(c, input),
	}
	for _, t := range slices.Concat(overviewIssues(c, input, sites, blocked), retried) {
		if t.Class == noticeClass {
			o.Notices = append(o.Notices, t)
		} else {
			o.Issues = append(o.Issues, t)
		}
	}
	o.Headline = overviewHeadline(input.Status.Verdict(), len(o.Issues), len(retried) > 0)
	o.Class = verdictClass(input.Status, len(o.Issues))
	o.Periods, _ = spanFilters(input.Period, func(period string) string { return "/?last=" + period })
	o.Periods = slices.Insert(o.Periods, 0, Filter{Name: "15 minutes", To: "/", Current: input.Period == api.PeriodLive})
	totals := input.totals()
	if totals != nil {
		o.Figures = queueFigures(totals, waitingOf(input.Backlog))
	}
	if input.Backlog != nil && (totals == nil || totals.Total > 0) {
		o.Waiting = backlogRows(c, input.Backlog)
	}
	return o
}

// verdictClass returns the class of a headline with the verdict. s may be nil.
func verdictClass(s *api.Status, issues int) string {
	switch verdict := s.Verdict(); {
	case strings.HasPrefix(verdict, api.VerdictUnknown):
		return "next"
	case s.IsSuspended():
		return "held"
	case verdict != api.VerdictFlowing:
		return "failed"
	case issues > 0:
		return "deferred"
	}
	return "delivered"
}

// queueFigures returns the number of queued messages in each state. w may be nil.
func queueFigures(t *api.QueueTotals, w *api.WaitingMail) []Figure {
	var suspended uint64
	if w != nil {
		suspended = min(w.SuspendedDue, t.Due)
	}
	all := []Figure{
		{"Messages in the queue", FormatCount(t.Total), "", SearchURL("is:open")}, {"Deferred", FormatCount(t.Deferred), "", SearchURL("is:deferred")},
		{"Being sent", FormatCount(t.InFlight), "", SearchURL("is:sending")},
		{"Ready to send", FormatCount(t.Due - suspended), "", SearchURL("is:due")}, {"Held", FormatCount(t.Held), "", SearchURL("is:held")},
	}
	if suspended > 0 {
		all = append(all, Figure{"Suspended", FormatCount(suspended), "", "/sites"})
	}
	return all
}

// backlogRows returns the rows of the backlog table.
func backlogRows(c Clock, b *api.Backlog) (rows []WaitingRow) {
	for i, w := range b.Domains {
		if i == maxShownSites && len(b.Domains) > maxShownSites+1 {
			return append(rows, remainingDomainsRow(c, b))
		}
		row := WaitingRow{
			Name: NewLine(NameLink(SiteURL(w.Domain), w.Domain)), Recipients: FormatCount(uint64(w.Recipients)),
			Oldest: c.Ago(w.Oldest.Time), Next: c.formatDue(w.NextAttempt),
		}
		if w.Deferred > 0 {
			row.Reason = failureReasonAt(w.Host, w.Error, w.Reply)
		}
		rows = append(rows, row)
	}
	return rows
}

// queueNote says that the queue is empty, or why its figures are missing, incomplete or old.
func queueNote(c Clock, input *OverviewInput) Line {
	totals := input.totals()
	age := backlogAgeNote(c, input.Backlog)
	switch {
	case totals == nil:
		return NewLine("The size of the queue is unknown, because the cluster is not responding.")
	case len(totals.Stale) > 0 || (input.Backlog != nil && len(input.Backlog.Missing) > 0):
		return NewLine("Part of the queue cannot be reached, so these counts may omit recent mail.")
	case age != nil && input.Totals != nil && input.Totals.Total != totals.Total: // a large queue takes long to count
		return NewLine(age, " Since then, the queue has changed to ", FormatMessageCount(input.Totals.Total), ".")
	case totals.Total == 0:
		return NewLine("No mail is waiting.")
	case input.Backlog == nil:
		return NewLine("Counting queued mail…")
	}
	return age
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

// overviewHeadline returns the verdict. If mail is flowing, it adds the number of issues, or whether remote hosts have
// deferred some.
func overviewHeadline(verdict string, issues int, deferrals bool) Line {
	switch {
	case verdict != api.VerdictFlowing:
		return NewLine(RevealHidden(plainWords(verdict)))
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

// overviewIssues lists what needs attention: the cluster's problems, the given issues of the backlog, routing overrides,
// a configuration on trial, applications, and in-doubt or held messages.
func overviewIssues(c Clock, input *OverviewInput, sites *api.Sites, backlog []Issue) (all []Issue) {
	all = slices.Concat(problemIssues(c, input, sites), backlog, unforgottenSuspensionIssues(c, input, sites),
		unconfirmedPushIssues(c, input.Status), quotaAndWebhookIssues(c, input))
	if d := input.InDoubt; d != nil && len(d.Messages) > 0 {
		all = append(all, Issue{
			Class: "doubt", Title: NewLine(describeResultCount(d), " in doubt"),
			Text: NewLine(": ", describeDoubts(d.Messages), ", so the outcome is unknown. Another attempt may create duplicates."),
			Link: NewLine(TextLink(SearchURL("is:in-doubt"), "Review messages")),
		})
	}
	if h := input.Held; h != nil && len(h.Messages) > 0 {
		t := Issue{
			Class: "held", Title: NewLine(describeResultCount(h), " on hold"), Text: NewLine("."),
			Advice: NewLine("Held mail stays queued until it is released or removed."), Link: NewLine(TextLink(SearchURL("is:held"), "View messages")),
		}
		if h.Cursor == "" {
			t.Text = NewLine(". ", heldSince(c, h))
		}
		if totals := input.totals(); totals != nil && totals.Held > uint64(len(h.Messages)) { // the search is incomplete or older
			t.Title = NewLine(FormatMessageCount(totals.Held), " are on hold")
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
