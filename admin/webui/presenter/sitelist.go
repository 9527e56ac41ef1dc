package presenter

import (
	"cmp"
	"slices"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/internal/netutil"
)

// maxSiteRows limits the list of destinations, which an open page renders again every few seconds.
const maxSiteRows = 500

// Sites is the data of the destinations page.
type Sites struct {
	// Class is that of the headline.
	Class    string
	Headline Line
	Issues   []Issue
	Rows     []SiteRow
	Note     Line
}

// SiteRow is one destination in the list. Reason continues its state, and Cause is the failure that explains it, if any.
type SiteRow struct {
	Name, Reason                Line
	State                       State
	Cause, Waiting, Connections string
}

// NewSitesPage builds the list of destinations, those with problems first. b may be nil. canOperate is whether the user
// can perform actions.
func NewSitesPage(c Clock, all SitesByNode, b *api.Backlog, canOperate bool) Sites {
	s := all.merged()
	out := Sites{Issues: slices.Concat(siteIssues(c, s.Sites, b), suspensionIssues(c, s, waitingOf(b), canOperate))}
	out.Headline = NewLine("No destination needs attention")
	out.Class = "delivered"
	if len(out.Issues) > 0 {
		out.Class = out.Issues[0].Class
		out.Headline = NewLine(describeIssueCount(len(out.Issues)))
	} else if unknown := unknownSites(s.Sites); len(unknown) > 0 {
		out.Class = "next"
		out.Headline = unknownHeadline(joinList(maxShownNames, unknown))
	}
	waiting := waitingOf(b)
	queuedByHop := map[string]uint64{}
	if waiting != nil {
		for _, h := range waiting.Hops {
			queuedByHop[h.Key] = h.Messages
		}
	}
	sites := slices.DeleteFunc(withUnusedHops(s, waiting), func(x api.Site) bool {
		return sitestate.Of(&x) == sitestate.Idle && !x.Recent.Listed && queuedByHop[netutil.NextHopKey(x.Key)] == 0
	})
	slices.SortStableFunc(sites, func(a, b api.Site) int {
		if sitestate.IsProblem(&a) != sitestate.IsProblem(&b) {
			if sitestate.IsProblem(&a) {
				return -1
			}
			return 1
		}
		return cmp.Compare(queuedByHop[netutil.NextHopKey(b.Key)], queuedByHop[netutil.NextHopKey(a.Key)])
	})
	index := indexSites(sites)
	if len(sites) > maxSiteRows {
		out.Note = NewLine("Showing ", FormatCount(maxSiteRows), " of ", FormatCount(uint64(len(sites))),
			" active destinations, those with problems or queued mail first. Enter a name to open another. ")
		sites = sites[:maxSiteRows]
	}
	for i := range sites {
		x := &sites[i]
		state, reason := siteState(c, x)
		row := SiteRow{
			Name: NewLine(index.link(x)), State: state, Reason: reason, Waiting: formatAmount(waiting.ForHop(x.Key)),
			Connections: formatConnections(x),
		}
		if kind, reply := lastFailure(x); reply != "" && sitestate.Of(x) != sitestate.Healthy {
			row.Cause = "Last problem: " + FailureReason(kind, reply)
		}
		out.Rows = append(out.Rows, row)
	}
	out.Note = NewLine(out.Note, all.unresponsiveNote(), backlogAgeNote(c, b))
	return out
}

// unknownSites returns the names of the next hops that have failed and have not been seen to recover.
func unknownSites(all []api.Site) (names []Piece) {
	index := indexSites(all)
	for i := range all {
		if sitestate.Of(&all[i]) == sitestate.Unknown {
			names = append(names, Untrusted(index.name(&all[i])))
		}
	}
	return names
}

// unknownHeadline returns the headline for the named next hops, which are in the state sitestate.Unknown.
func unknownHeadline(names Line) Line {
	return NewLine("The last attempt at ", names, " failed; the current state is unknown")
}

// formatAmount formats an amount of waiting mail for a table.
func formatAmount(a api.WaitingCount) string {
	switch {
	case !a.AtLeast:
		return FormatMessageCount(a.Messages)
	case a.Messages == 0:
		return "unknown"
	}
	return "at least " + FormatMessageCount(a.Messages)
}

// siteIssues describes the destinations that have a problem, largest backlog first. b may be nil.
func siteIssues(c Clock, known []api.Site, b *api.Backlog) (all []Issue) {
	sites := problemSites(known)
	slices.SortStableFunc(sites, func(a, b api.Site) int { return cmp.Compare(b.Waiting, a.Waiting) })
	for i := range sites {
		if i == maxShownSites {
			return append(all, Issue{
				Class: "deferred", Title: NewLine(FormatCount(uint64(len(sites)-i)), " more destinations have problems"), Text: NewLine("."),
			})
		}
		all = append(all, siteIssue(c, &sites[i], problemStart(&sites[i]), known, b))
	}
	return all
}

// siteStates maps the states of a destination to their labels.
var siteStates = map[sitestate.State]State{
	sitestate.Suspended: "Suspended/held/Its mail stays in the queue, and is not tried until the suspension ends.",
	sitestate.Failing:   "Failing/failed/The server cannot be reached, or refuses this relay. Its mail waits, and is tried again.",
	sitestate.Rejecting: "Rejecting mail/failed/The server has permanently refused its latest recipients, so their mail has failed.",
	sitestate.Deferring: "Deferring mail/deferred/The server has not taken its latest recipients, which are tried again later.",
	sitestate.Limiting:  "Limiting our rate/deferred/The server accepts mail, but more slowly than the relay offers it.",
	sitestate.Healthy:   "Works/delivered/The server has accepted its latest mail.",
	sitestate.Untried:   "No result yet/next/No delivery attempt has finished yet.",
	sitestate.Idle:      "Idle/plain/No mail is waiting for the server.",
	sitestate.Unknown:   "Unknown/next/The last attempt failed, and no mail has been tried since. The server may have recovered.",
}

// stateNotResponding is the state of a destination whose sessions hang.
const stateNotResponding State = "Not responding/failed/The server is taking unusually long to answer. The relay is still waiting for it."

// siteState returns a destination's state and, if it is not working, a phrase with the relevant time.
func siteState(c Clock, site *api.Site) (State, Line) {
	switch state := sitestate.Of(site); {
	case state == sitestate.Failing && site.Hang != nil:
		return stateNotResponding, NewLine(" ", c.Since(problemStart(site)))
	case (state == sitestate.Failing || state == sitestate.Limiting) && site.BackoffUntil != nil:
		return siteStates[state], NewLine(" next attempt ", c.In(site.BackoffUntil.Time))
	case state == sitestate.Failing || state == sitestate.Rejecting || state == sitestate.Deferring:
		return siteStates[state], NewLine(" ", c.Since(problemStart(site)))
	case state == sitestate.Unknown:
		return siteStates[state], NewLine(" after a failed attempt")
	default:
		return siteStates[state], nil
	}
}

// formatConnections formats a destination's connections as "N of LIMIT". One that no node has used has no limit yet.
func formatConnections(site *api.Site) string {
	if site.Limit == 0 {
		return FormatCount(uint64(site.Connections))
	}
	return FormatCount(uint64(site.Connections)) + " of " + FormatCount(uint64(site.Limit))
}
