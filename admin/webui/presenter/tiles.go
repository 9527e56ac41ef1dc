package presenter

import (
	"maps"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
)

// TileGroup is the content of one of the overview's cards: the nodes, the next hops or the applications.
type TileGroup struct {
	// Summary, if set, precedes the tiles in the color of Class.
	Summary Line
	Class   string
	Tiles   []Tile
	Notes   []Line
}

// maxTiles limits the next hops and the applications on the overview.
const maxTiles = 24

// nodeTiles returns the nodes, says whether the cluster can lose one, and who has each floating address. s may be nil.
func nodeTiles(c Clock, s *api.Status) TileGroup {
	if s == nil {
		return TileGroup{Summary: NewLine("The state of the nodes is unknown."), Class: "next"}
	}
	sentence, tolerant := s.FaultTolerance()
	group := TileGroup{Summary: NewLine(DiagnosticText(plainWords(sentence)), "."), Class: "deferred"}
	if tolerant {
		group.Class = "delivered"
	} else if s.CountLeaderless() > 0 && !s.Starting {
		group.Class = "failed"
	}
	for _, n := range NodeRows(c, s) {
		tile := Tile{Name: NewLine(n.Name), State: n.State}
		if n.Since != "" {
			tile.Notes = append(tile.Notes, NewLine(n.Since))
		}
		group.Tiles = append(group.Tiles, tile)
	}
	for _, f := range s.FloatingAddresses {
		group.Notes = append(group.Notes, NewLine("Floating address ", Emphasized(f.Address), ", ", f.Describe(), "."))
	}
	return group
}

// nextHopTiles returns the configured next hops with their waiting mail. sites holds the merged destinations.
func nextHopTiles(c Clock, input *OverviewInput, sites []api.Site) (group TileGroup) {
	var configured []api.ConfiguredHop
	responded := false
	for _, node := range slices.Sorted(maps.Keys(input.Sites)) {
		if s := input.Sites[node]; s != nil {
			responded = true
			configured = append(configured, s.NextHops...) // the nodes' routers differ while a change spreads
		}
	}
	if !responded {
		return TileGroup{Summary: NewLine("The state of the next hops is unknown."), Class: "next"}
	}
	slices.SortStableFunc(configured, func(a, b api.ConfiguredHop) int { return strings.Compare(a.Key, b.Key) })
	configured = slices.CompactFunc(configured, func(a, b api.ConfiguredHop) bool { return a.Key == b.Key })
	hops := sitestate.NextHops(configured, sites, waitingOf(input.Backlog))
	var shown []api.Site
	for _, h := range hops {
		shown = append(shown, h.Site)
	}
	index := indexSites(shown)
	for _, h := range hops[:min(len(hops), maxTiles)] {
		state, _ := siteState(c, &h.Site)
		note := NewLine(describeAmount(h.Waiting))
		if r := h.Site.Recent; r != nil && r.DeliveredAt != nil {
			note = NewLine(note, "; last delivery ", c.In(r.DeliveredAt.Time))
		}
		link := NameLink(SiteURL(h.Site.Key), index.name(&h.Site))
		group.Tiles = append(group.Tiles, Tile{Name: NewLine(link), State: state, Notes: []Line{note}})
	}
	switch {
	case len(hops) == 0:
		group.Notes = append(group.Notes, NewLine("No router names a fixed next hop, such as a smarthost."))
	case len(hops) > maxTiles:
		group.Notes = append(group.Notes, NewLine("And ", FormatCount(uint64(len(hops)-maxTiles)), " more. Those with problems come first."))
	}
	if note := input.Sites.unresponsiveNote(); note != nil {
		group.Notes = append(group.Notes, note)
	}
	return group
}

// applications returns the declared applications, or nil if they are unknown.
func (input *OverviewInput) applications() []api.ApplicationStatus {
	if input.Applications == nil {
		return nil
	}
	return input.Applications.Applications
}

// isDeclared reports whether an application is known to have a page.
func (input *OverviewInput) isDeclared(name string) bool {
	return slices.ContainsFunc(input.applications(), func(a api.ApplicationStatus) bool { return a.Name == name })
}

// applicationTiles returns the applications that need attention because of their state or an alert.
func applicationTiles(c Clock, input *OverviewInput) (group TileGroup) {
	states := map[string]State{}
	for _, a := range input.problems() {
		if a.Application != "" && !a.Notice && !input.isListedQuotaAlert(&a) {
			states[a.Application] = stateAppTroubled
		}
	}
	known := input.Applications != nil && len(input.Applications.Stale) == 0 && input.Status != nil && !input.Status.ProblemsUnknown
	for _, a := range input.applications() {
		issues := appIssues(c, &a)
		state := appStates(&a, issues)[0]
		known = known && state != stateAppUnknown
		if needsAttention(issues) {
			states[a.Name] = state
		}
	}
	names := slices.Sorted(maps.Keys(states))
	for _, name := range names[:min(len(names), maxTiles)] {
		page := SearchURL(Term("application", name))
		if input.isDeclared(name) {
			page = AppURL(name)
		}
		group.Tiles = append(group.Tiles, Tile{Name: NewLine(NameLink(page, name)), State: states[name]})
	}
	switch {
	case len(names) > maxTiles:
		group.Notes = []Line{NewLine("And ", FormatCount(uint64(len(names)-maxTiles)), " more.")}
	case !known:
		group.Notes = []Line{NewLine("The state of some applications is unknown at the moment.")}
	case len(names) == 0:
		group.Summary = NewLine("No application needs attention.")
		group.Class = "delivered"
	}
	return group
}

// isListedQuotaAlert reports whether an alert is about the quota of a declared application, whose state says more.
func (input *OverviewInput) isListedQuotaAlert(a *api.Alert) bool {
	return isQuotaAlert(a) && input.isDeclared(a.Application)
}

// quotaAndWebhookIssues returns the issues of the applications that neither the cluster's problems nor the suspensions cover.
func quotaAndWebhookIssues(c Clock, input *OverviewInput) []Issue {
	list := api.ApplicationList{Applications: slices.Clone(input.applications())}
	for i := range list.Applications {
		a := &list.Applications[i]
		a.Suspensions = nil
		a.Alerts = slices.DeleteFunc(slices.Clone(a.Alerts), func(x api.Alert) bool { return !isQuotaAlert(&x) })
	}
	return applicationIssues(c, &list)
}
