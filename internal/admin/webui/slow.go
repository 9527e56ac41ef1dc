package webui

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/access"
	"quorumta/internal/admin/webui/presenter"
	"quorumta/internal/system/panics"
	"quorumta/mail"
)

// first asks for all that the first page shows.
func (s *Server) first(v *visit) *presenter.Known {
	k := &presenter.Known{May: v.may()}
	var all panics.Group
	all.Go(func() { k.Status = later(s, v, "status", often, v.api.Status) })
	all.Go(func() {
		k.Totals = later(s, v, "totals", often, func(ctx context.Context) (*api.Totals, error) { return v.api.Count(ctx, api.CountRequest{}) })
	})
	all.Go(func() { k.Sites = s.allSites(v) })
	all.Go(func() { k.Doubts = s.search(v, "is:in-doubt") })
	all.Go(func() { k.Held = s.search(v, "is:held") })
	all.Go(func() { k.Backlog = s.backlog(v) })
	all.Go(func() { k.Day = s.chart(v, api.ChartRequest{}, seldom) })
	all.Wait()
	return k
}

// foresee asks for it while the browser of who comes in is still on its way there.
func (s *Server) foresee(r *http.Request) {
	s.first(&visit{Request: r, api: s.o.As("the view", access.Look), ahead: true})
}

// allSites is what the nodes know of all sites.
func (s *Server) allSites(v *visit) presenter.Everywhere {
	all := later(s, v, "sites", often, func(ctx context.Context) (*presenter.Everywhere, error) {
		ctx, cancel := context.WithTimeout(ctx, nodesTime)
		defer cancel()
		all := presenter.Everywhere(s.o.Sites(ctx, ""))
		return &all, nil
	})
	if all == nil {
		return nil
	}
	return *all
}

// search finds messages.
func (s *Server) search(v *visit, query string) *api.Search {
	return later(s, v, "search "+query, seldom, func(ctx context.Context) (*api.Search, error) {
		return v.api.Search(ctx, api.SearchRequest{Query: query, Limit: 100})
	})
}

// backlog is where mail waits.
func (s *Server) backlog(v *visit) *api.Backlog {
	return later(s, v, "backlog", seldom, func(ctx context.Context) (*api.Backlog, error) {
		return v.api.Backlog(ctx, api.BacklogRequest{})
	})
}

// outcomes are what attempts came to in a day, for the recipients of a domain.
func (s *Server) outcomes(v *visit, domain string) *api.OutcomeList {
	return later(s, v, "outcomes "+domain, seldom, func(ctx context.Context) (*api.OutcomeList, error) {
		return v.api.Outcomes(ctx, api.OutcomesRequest{Domain: domain})
	})
}

// routed is where the mail of an open message goes, as its route tells it.
type routed struct {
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

// routes asks the routers about a message, and with them the DNS.
func (s *Server) routes(v *visit, q api.ShowRequest) *api.Show {
	return later(s, v, "routes "+string(q.ID), seldom, func(ctx context.Context) (*api.Show, error) {
		q.Routes = true
		return v.api.Show(ctx, q)
	})
}

// routeOf is where mail goes for the first open recipient that fits.
func routeOf(show *api.Show, fits func(address string) bool) (address string, r *routed) {
	if show == nil || show.Message == nil {
		return "", nil
	}
	for i := range show.Message.Recipients {
		one := &show.Message.Recipients[i]
		if len(one.Route) > 0 && fits(one.Address) {
			r = new(routed)
			if json.Unmarshal(one.Route, r) == nil {
				return one.Address, r
			}
		}
	}
	return "", nil
}

// behind finds the site to which the mail of a domain goes.
func (s *Server) behind(v *visit, k *presenter.SiteKnown) {
	show := s.routes(v, api.ShowRequest{ID: k.Open.Messages[0].ID})
	_, r := routeOf(show, func(a string) bool { return strings.HasSuffix(strings.ToLower(a), "@"+strings.ToLower(k.Name)) })
	if r == nil || r.Site == "" {
		return
	}
	orders := k.Nodes
	k.Nodes = s.everywhere(v, r.Site)
	k.Nodes.Ordered(orders)
}

// nodesTime is how long a page waits for what other nodes know.
const nodesTime = 500 * time.Millisecond

// everywhere is what the nodes know of sites: of all, or of one by its name.
func (s *Server) everywhere(v *visit, name string) presenter.Everywhere {
	ctx, cancel := context.WithTimeout(v.Context(), nodesTime)
	defer cancel()
	return s.o.Sites(ctx, name)
}

// route tells where the mail of a message goes.
func (s *Server) route(v *visit, m *presenter.Message) {
	address, r := routeOf(s.routes(v, api.ShowRequest{ID: m.ID}), func(string) bool { return true })
	if r == nil {
		return
	}
	m.RouteOf = address
	m.Route = append(m.Route, presenter.Fact{Word: "Router", Text: presenter.Of(presenter.Named(r.Router))})
	var hosts presenter.Line
	for i, h := range r.Hosts {
		if i == 4 {
			hosts = presenter.Of(hosts, ", …")
			break
		}
		if i > 0 {
			hosts = presenter.Of(hosts, ", then ")
		}
		hosts = presenter.Of(hosts, presenter.Named(h.Name))
		if h.Name != h.Address {
			hosts = presenter.Of(hosts, " [", presenter.Named(h.Address), "]")
		}
		if h.Bad != "" {
			hosts = presenter.Of(hosts, " (failing)")
		}
	}
	if len(hosts) > 0 {
		m.Route = append(m.Route, presenter.Fact{Word: "Hosts", Text: hosts})
	}
	if words := secured[r.TLS]; words != "" {
		m.Route = append(m.Route, presenter.Fact{Word: "TLS", Text: presenter.Of(words)})
	}
	if name := r.Site; name != "" {
		if len(r.Hosts) > 0 {
			name = r.Hosts[0].Name
		}
		m.Route = append(m.Route, presenter.Fact{Word: "Destination", Text: presenter.Of(presenter.Leading(presenter.SiteURL(name), presenter.SiteName(r.Site, nil)))})
	}
}

// secured says what is demanded of TLS.
var secured = map[string]string{"off": "Disabled", "try": "Opportunistic (used if the host offers it)", "require": "Required", "verify": "Required, with certificate verification", "dane": "Required, verified with DANE"}

// fewReports is how many reports to a sender are looked through for the one on a message.
const fewReports = 5

// heard finds the report on a message that has failed: it came to be at the same moment.
func (s *Server) heard(v *visit, m *presenter.Message) {
	report := later(s, v, "report "+string(m.ID), seldom, func(ctx context.Context) (*mail.MessageID, error) {
		at := m.Lost.At.UTC().Truncate(time.Second)
		found, err := v.api.Search(ctx, api.SearchRequest{Limit: fewReports, Query: fmt.Sprintf(`from:"<>" %s since:%s until:%s`,
			presenter.Term("to", m.Lost.Sender), at.Add(-time.Second).Format(time.RFC3339), at.Add(time.Second).Format(time.RFC3339))})
		if err != nil {
			return nil, err
		}
		for i := range found.Messages {
			show, err := v.api.Show(ctx, api.ShowRequest{ID: found.Messages[i].ID})
			if err != nil {
				return nil, err
			}
			if len(show.History) > 0 && show.History[0].Born != nil && show.History[0].Cause == m.ID {
				return &found.Messages[i].ID, nil
			}
		}
		if found.Cursor != "" || len(found.Missing) > 0 {
			return nil, nil
		}
		return new(mail.MessageID), nil
	})
	if report != nil {
		m.Heard(*report)
	}
}
