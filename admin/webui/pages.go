package webui

import (
	"net/netip"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// overviewPage shows whether mail is flowing and what needs attention.
func (s *Server) overviewPage(v *pageRequest) (page, error) {
	period := v.FormValue("last")
	if !slices.Contains(statsPeriods, period) {
		period = api.PeriodLive
	}
	return page{name: "overview", title: "Overview", navEntry: "Overview", data: presenter.NewOverviewPage(v.clock, s.overviewData(v, period)), live: true}, nil
}

// sitesPage lists the destinations, or redirects to the one named in the form.
func (s *Server) sitesPage(v *pageRequest) (page, error) {
	if name := strings.Trim(v.FormValue("name"), " @."); name != "" {
		return page{redirectTo: presenter.SiteURL(mail.Fold(name))}, nil
	}
	return page{
		name: "sites", title: "Destinations", navEntry: "Destinations",
		data: presenter.NewSitesPage(v.clock, s.allSites(v), s.backlog(v), v.canOperate()), live: true,
	}, nil
}

// sitePage shows the state of one destination or recipient domain.
func (s *Server) sitePage(v *pageRequest) (page, error) {
	input := presenter.SiteInput{Name: v.PathValue("name")}
	s.recordRead(v, "view destination", input.Name) // its replies may quote addresses
	input.Nodes = s.sitesByNode(v, input.Name)
	input.Backlog = s.backlog(v)
	if _, err := netip.ParseAddr(input.Name); err != nil && !strings.ContainsAny(input.Name, " :") { // it may be a domain
		input.Term = presenter.Term("to", input.Name)
		input.Queued = s.search(v, input.Term+" is:open")
		input.Latest = s.search(v, input.Term+" since:1d")
		input.Outcomes = s.outcomes(v, input.Name)
	}
	if input.Term == "" || (!hasMessages(input.Queued) && !hasMessages(input.Latest) && input.IsNextHop(s.allSites(v))) {
		input.UseHost(s.allSites(v))
		input.Queued = s.search(v, input.QueuedQuery())
	} else if hasMessages(input.Queued) {
		s.resolveDomainSite(v, &input)
	}
	input.Day = s.chart(v, input.ChartRequest(), slowQuery)
	return page{
		name: "site", title: presenter.RevealHidden(presenter.SiteName(input.Name)), navEntry: "Destinations",
		data: presenter.NewSitePage(v.clock, &input, v.canOperate()), live: true,
	}, nil
}

// hasMessages reports whether a search is available and has found anything.
func hasMessages(s *api.Search) bool { return s != nil && len(s.Messages) > 0 }

// clusterPage shows the nodes, shards and alerts.
func (s *Server) clusterPage(v *pageRequest) (page, error) {
	status, err := v.api.Call(v.Context(), api.ProcClusterStatus, struct{}{})
	if err != nil {
		return page{}, err
	}
	return page{name: "cluster", title: "Cluster", navEntry: "Cluster", data: presenter.NewClusterPage(v.clock, status, v.canOperate()), live: true}, nil
}
