package presenter

import (
	"cmp"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/internal/netutil"
)

// maxSiteRows limits the list of destinations, which an open page renders again every few seconds.
const maxSiteRows = 500

// Sites is the data of the destinations page.
type Sites struct {
	Headline Line
	Issues   []Issue
	Rows     []SiteRow
	Note     Line
}

// SiteRow is one destination in the list. Reply is the failure that explains its state, if any.
type SiteRow struct {
	Name, Reason, Reply         Line
	State                       State
	Waiting, Connections, Rules string
}

// NewSitesPage builds the list of destinations, those with problems first. b may be nil. canOperate is whether the user
// can perform actions.
func NewSitesPage(c Clock, all SitesByNode, b *api.Backlog, canOperate bool) Sites {
	s := all.merged()
	out := Sites{Issues: slices.Concat(siteIssues(c, s.Sites, b), suspensionIssues(c, s, waitingOf(b), canOperate))}
	out.Headline = NewLine("No destination needs attention")
	if len(out.Issues) > 0 {
		out.Headline = NewLine(describeIssueCount(len(out.Issues)))
	} else if unknown := unknownSites(s.Sites); len(unknown) > 0 {
		out.Headline = unknownHeadline(joinList(maxShownNames, unknown))
	}
	waiting := waitingOf(b)
	queuedByHop := map[string]uint64{}
	if waiting != nil {
		for _, h := range waiting.Hops {
			queuedByHop[h.Key] = h.Messages
		}
	}
	sites := slices.DeleteFunc(slices.Clone(api.WithWaitingHops(s.Sites, waiting)), func(x api.Site) bool {
		return x.State() == api.SiteIdle && queuedByHop[netutil.NextHopKey(x.Key)] == 0
	})
	slices.SortStableFunc(sites, func(a, b api.Site) int {
		if a.IsProblem() != b.IsProblem() {
			if a.IsProblem() {
				return -1
			}
			return 1
		}
		return cmp.Compare(queuedByHop[netutil.NextHopKey(b.Key)], queuedByHop[netutil.NextHopKey(a.Key)])
	})
	index := indexSites(sites)
	if len(sites) > maxSiteRows {
		out.Note = NewLine("Showing ", FormatCount(maxSiteRows), " of ", FormatCount(uint64(len(sites))), " active destinations, those with problems or queued mail first. Enter a name to open another. ")
		sites = sites[:maxSiteRows]
	}
	for i := range sites {
		x := &sites[i]
		state, reason := siteState(c, x)
		row := SiteRow{Name: NewLine(index.link(x)), State: state, Reason: reason, Waiting: formatAmount(waiting.ForHop(x.Key)), Connections: formatConnections(x), Rules: strings.Join(x.Rules, ", ")}
		if kind, reply := lastFailure(x); reply != "" && x.State() != api.SiteHealthy {
			row.Reply = NewLine(replyText(kind, reply))
		}
		out.Rows = append(out.Rows, row)
	}
	out.Note = NewLine(out.Note, all.unresponsiveNote(), " A destination (a “site” in the configuration and on the command line) is a set of next hops with a port, TLS policy and source address. Its state shows what happened to its latest recipients.", backlogAgeNote(c, b))
	return out
}

// unknownSites returns the names of the next hops that have failed and have not been seen to recover.
func unknownSites(all []api.Site) (names []Piece) {
	index := indexSites(all)
	for i := range all {
		if all[i].State() == api.SiteUnknown {
			names = append(names, Untrusted(index.name(&all[i])))
		}
	}
	return names
}

// unknownHeadline returns the headline for the named next hops, which are in the state api.SiteUnknown.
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
			return append(all, Issue{Class: "deferred", Title: NewLine(FormatCount(uint64(len(sites)-i)), " more destinations have problems"), Text: NewLine(".")})
		}
		all = append(all, siteIssue(c, &sites[i], problemStart(&sites[i]), known, b))
	}
	return all
}

// siteStates maps the states of a destination to their labels.
var siteStates = map[api.SiteState]State{
	api.SiteSuspended: "Suspended/held", api.SiteFailing: "Failing/failed", api.SiteRejecting: "Rejecting mail/failed", api.SiteDeferring: "Deferring mail/deferred",
	api.SiteLimiting: "Limiting our rate/deferred", api.SiteHealthy: "Works/delivered", api.SiteUntried: "No result yet/plain", api.SiteIdle: "Idle/plain",
	api.SiteUnknown: "Unknown/deferred",
}

// siteState returns a destination's state and, if it is not working, a phrase with the relevant time.
func siteState(c Clock, site *api.Site) (State, Line) {
	switch state := site.State(); {
	case state == api.SiteFailing && site.Hang != nil:
		return "Not responding/failed", NewLine(" ", c.Since(problemStart(site)))
	case (state == api.SiteFailing || state == api.SiteLimiting) && site.BackoffUntil != nil:
		return siteStates[state], NewLine(", next attempt ", c.In(site.BackoffUntil.Time))
	case state == api.SiteFailing || state == api.SiteRejecting || state == api.SiteDeferring:
		return siteStates[state], NewLine(" ", c.Since(problemStart(site)))
	case state == api.SiteUnknown:
		return siteStates[state], NewLine(", the last attempt failed")
	default:
		return siteStates[state], nil
	}
}

// formatConnections formats a destination's connections as "N of LIMIT".
func formatConnections(site *api.Site) string {
	return FormatCount(uint64(site.Connections)) + " of " + FormatCount(uint64(site.Limit))
}
