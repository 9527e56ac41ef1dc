package webui

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/goroutine"
)

// overviewData concurrently collects everything that the overview shows. period is that of its chart.
func (s *Server) overviewData(v *pageRequest, period string) *presenter.OverviewInput {
	k := &presenter.OverviewInput{CanOperate: v.canOperate(), Period: period}
	chartClass := statsQuery
	if period == api.PeriodLive {
		chartClass = overviewQuery
	}
	var all goroutine.Group
	all.Go(func() {
		k.Status = cachedQuery(s, v, "status", overviewQuery, func(ctx context.Context) (*api.Status, error) {
			return v.api.Call(ctx, api.ProcClusterStatus, struct{}{})
		})
	})
	all.Go(func() {
		k.Totals = cachedQuery(s, v, "totals", overviewQuery, func(ctx context.Context) (*api.QueueTotals, error) {
			return v.api.Call(ctx, api.ProcQueueCount, api.CountRequest{})
		})
	})
	all.Go(func() { k.Sites = s.allSites(v) })
	all.Go(func() { k.InDoubt = s.search(v, "is:in-doubt") })
	all.Go(func() { k.Held = s.search(v, "is:held") })
	all.Go(func() { k.Backlog = s.backlog(v) })
	all.Go(func() { k.Applications = s.cachedApplications(v, "") })
	all.Go(func() { k.Chart = s.chart(v, api.ChartRequest{Period: period}, chartClass) })
	all.Wait()
	return k
}

// prefetchOverview warms the cache for the overview while the browser follows the redirect after a login.
func (s *Server) prefetchOverview(r *http.Request) {
	s.overviewData(&pageRequest{
		Request: r.WithContext(api.WithoutAudit(r.Context())), api: s.o.ClientFor("the web UI", api.Permissions{Role: auth.RoleViewer}), prefetch: true,
	}, api.PeriodLive)
}

// allSites returns every node's destinations from the cache, or nil if they are not available.
func (s *Server) allSites(v *pageRequest) presenter.SitesByNode {
	all := cachedQuery(s, v, "sites", overviewQuery, func(ctx context.Context) (*presenter.SitesByNode, error) {
		ctx, cancel := context.WithTimeout(ctx, nodesTimeout)
		defer cancel()
		all := s.withLocalSuspensions(s.o.Sites(ctx, ""), "")
		return &all, nil
	})
	if all == nil {
		return nil
	}
	return *all
}

// search returns the cached first 100 results of a query, or nil if they are not available. The user has not asked
// for the query, so it is not audited. A page that shows more than counts and times from it must call recordRead.
func (s *Server) search(v *pageRequest, query string) *api.Search {
	return cachedQuery(s, v, "search "+query, slowQuery, func(ctx context.Context) (*api.Search, error) {
		return v.api.Call(api.WithoutAudit(ctx), api.ProcMessageSearch, api.SearchRequest{Query: query, Limit: 100})
	})
}

// recordRead adds a read to the audit log. The admin API records the rest, but does not see what the cache serves.
func (s *Server) recordRead(v *pageRequest, command, query string) {
	if s.o.Records != nil && !v.prefetch {
		s.o.Records.RecordRead(v.Context(), v.user.Name, command, query)
	}
}

// backlog returns the cached backlog by domain and next hop, or nil if it is not available.
func (s *Server) backlog(v *pageRequest) *api.Backlog {
	return cachedQuery(s, v, "backlog", backlogQuery, func(ctx context.Context) (*api.Backlog, error) {
		return v.api.Call(ctx, api.ProcQueueBacklog, api.BacklogRequest{NextHops: true})
	})
}

// outcomes returns the cached delivery outcomes of a domain for the last day, or nil if they are not
// available.
func (s *Server) outcomes(v *pageRequest, domain string) *api.OutcomeList {
	return cachedQuery(s, v, "outcomes "+domain, slowQuery, func(ctx context.Context) (*api.OutcomeList, error) {
		return v.api.Call(ctx, api.ProcOutcomeList, api.OutcomesRequest{Domain: domain})
	})
}

// routeTrace is the part of a recipient's route that the web UI shows.
type routeTrace struct {
	Router    string `json:"router"`
	Result    string `json:"result"`
	Transport string `json:"transport"`
	TLS       string `json:"tls"`
	Site      string `json:"site"`
	Hosts     []struct {
		Name    string `json:"name"`
		Address string `json:"address"`
		Bad     string `json:"bad"`
	} `json:"hosts"`
}

// showWithRoutes returns a message with its recipients' routes from the cache, or nil. Routing may query the
// DNS. The read is not audited, because the page that needs it is.
func (s *Server) showWithRoutes(v *pageRequest, q api.ShowRequest) *api.ShowResponse {
	return cachedQuery(s, v, "routes "+string(q.ID), slowQuery, func(ctx context.Context) (*api.ShowResponse, error) {
		q.Routes = true
		return v.api.Call(api.WithoutAudit(ctx), api.ProcQueueShow, q)
	})
}

// firstRoute returns the address and route of the first recipient that has a route and satisfies matches.
func firstRoute(show *api.ShowResponse, matches func(address string) bool) (address string, r *routeTrace) {
	if show == nil || show.Message == nil {
		return "", nil
	}
	for i := range show.Message.Recipients {
		recipient := &show.Message.Recipients[i]
		if len(recipient.Route) > 0 && matches(recipient.Address) {
			r = new(routeTrace)
			if json.Unmarshal(recipient.Route, r) == nil {
				return recipient.Address, r
			}
		}
	}
	return "", nil
}

// resolveDomainSite finds the destination that a domain's mail is routed to, and puts its state into input.Nodes.
func (s *Server) resolveDomainSite(v *pageRequest, input *presenter.SiteInput) {
	hops := input.NextHops()
	if len(hops) == 0 { // its mail is held, or it is not among the largest domains
		show := s.showWithRoutes(v, api.ShowRequest{ID: input.Queued.Messages[0].ID})
		_, r := firstRoute(show, func(a string) bool { return strings.HasSuffix(strings.ToLower(a), "@"+strings.ToLower(input.Name)) })
		if r == nil || r.Site == "" {
			return
		}
		hops = []string{r.Site}
	}
	domainNodes := input.Nodes
	input.Nodes = s.sitesByNode(v, hops[0])
	input.Nodes.MergeOverrides(domainNodes)
}

// nodesTimeout is how long a page waits for data from other nodes.
const nodesTimeout = 500 * time.Millisecond

// sitesByNode queries all nodes for the destinations that match name, or for all if name is "".
func (s *Server) sitesByNode(v *pageRequest, name string) presenter.SitesByNode {
	return s.withLocalSuspensions(s.querySites(v, name), name)
}

// querySites returns the unchanged responses of all nodes about the destinations that match name.
func (s *Server) querySites(v *pageRequest, name string) presenter.SitesByNode {
	ctx, cancel := context.WithTimeout(v.Context(), nodesTimeout)
	defer cancel()
	return s.o.Sites(ctx, name)
}

// withLocalSuspensions replaces the other nodes' suspensions, routing overrides and throttling entries for name with
// this node's. They are replicated asynchronously, so only this node is sure to reflect what a user has just done
// here.
func (s *Server) withLocalSuspensions(all presenter.SitesByNode, name string) presenter.SitesByNode {
	local := all[s.o.Node]
	for _, other := range all {
		if local == nil || other == nil || other == local {
			continue
		}
		other.Suspensions = slices.Clip(local.Suspensions)
		other.Reroutes = local.Reroutes
		if name == "" || len(local.Sites) > 0 { // a node may not find the entries of a destination that it has not used
			other.Throttles = local.Throttles
		}
	}
	return all
}

// addRouteFacts adds the router, hosts, TLS policy and destination of the first routed recipient to m.
func (s *Server) addRouteFacts(v *pageRequest, m *presenter.Message) {
	address, r := firstRoute(s.showWithRoutes(v, api.ShowRequest{ID: m.ID}), func(string) bool { return true })
	if r == nil {
		return
	}
	m.RouteOf = address
	m.Route = append(m.Route, presenter.Fact{Label: "Router", Text: presenter.NewLine(presenter.Untrusted(r.Router))})
	var hosts presenter.Line
	for i, h := range r.Hosts {
		if i == 4 {
			hosts = presenter.NewLine(hosts, ", …")
			break
		}
		if i > 0 {
			hosts = presenter.NewLine(hosts, ", then ")
		}
		hosts = presenter.NewLine(hosts, presenter.Untrusted(h.Name))
		if h.Name != h.Address {
			hosts = presenter.NewLine(hosts, " [", presenter.Untrusted(h.Address), "]")
		}
		if h.Bad != "" {
			hosts = presenter.NewLine(hosts, " (failing)")
		}
	}
	if len(hosts) > 0 {
		m.Route = append(m.Route, presenter.Fact{Label: "Hosts", Text: hosts})
	}
	if label := tlsPolicyLabels[r.TLS]; label != "" {
		m.Route = append(m.Route, presenter.Fact{Label: "TLS", Text: presenter.NewLine(label)})
	}
	if r.Site != "" {
		site := api.Site{Key: r.Site}
		for _, h := range r.Hosts {
			site.Hosts = append(site.Hosts, h.Name)
		}
		m.Route = append(m.Route, presenter.Fact{Label: "Destination", Text: presenter.NewLine(presenter.SiteLink(&site, nil))})
	}
}

// tlsPolicyLabels describes each TLS policy.
var tlsPolicyLabels = map[string]string{
	"off": "Disabled", "try": "Opportunistic (used if the host offers it)", "require": "Required",
	"verify": "Required, with certificate verification", "dane": "Required, verified with DANE",
}
