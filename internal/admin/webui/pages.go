package webui

import (
	"errors"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
	"quorumta/mail"
)

// overviewPage shows whether mail is flowing and what needs attention.
func (s *Server) overviewPage(v *visit) (page, error) {
	return page{name: "overview", title: "Overview", navEntry: "Overview", main: presenter.OverviewOf(v.clock, s.overviewData(v)), live: true, focusSearch: true}, nil
}

// messagesPage shows the search form, and the messages and rejections that match its query.
func (s *Server) messagesPage(v *visit) (page, error) {
	query := strings.TrimSpace(v.FormValue("q"))
	if query != "" {
		s.o.Log.InfoContext(v.Context(), "search", "by", v.user.Name, "query", query)
	}
	p := page{name: "messages", title: "Messages", navEntry: "Messages", query: query, focusSearch: query == ""}
	if query == "" {
		p.main = presenter.EmptySearchPage("Search messages", "")
		return p, nil
	}
	req := api.SearchRequest{Query: query, Cursor: v.FormValue("cursor"), Limit: 100, Zone: v.clock.Zone.String()}
	found, err := v.api.Search(v.Context(), req)
	switch {
	case isUnavailable(v, err):
		return p, err
	case err != nil:
		p.status, p.main = http.StatusBadRequest, presenter.EmptySearchPage("Invalid search", sentence(err.Error()))
		return p, nil
	}
	if p.title = presenter.Visible(query); found.OnlyRefused {
		refused, err := v.api.Rejections(v.Context(), req)
		if err == nil {
			p.main = presenter.RejectionsOf(v.clock, query, found.Interpretation, refused)
		}
		return p, err
	}
	if len(found.Messages) == 1 && found.Cursor == "" && isIDQuery(query, found.Messages[0].ID) {
		return page{to: presenter.MessageURL(string(found.Messages[0].ID))}, nil
	}
	main := presenter.SearchPageOf(v.clock, query, found, v.canOperate())
	if req.Limit = maxShownRejections; req.Cursor == "" {
		refused, err := v.api.Rejections(v.Context(), req)
		if err != nil {
			refused = &api.Rejections{Missing: []string{"rejected mail: " + err.Error()}}
		}
		main.AddRejections(v.clock, query, refused)
	}
	if len(found.Messages)+len(main.Refused.Rows) == 0 && found.Cursor == "" {
		main.AddSuggestions(s.suggestQueries(v, query))
	}
	p.main = main
	return p, nil
}

// maxShownRejections is how many rejections are shown alongside the messages that a search finds.
const maxShownRejections = 5

// isIDQuery reports whether query is the queue ID id or a Message-ID. Its only match is then opened directly.
func isIDQuery(query string, id mail.MessageID) bool {
	return strings.EqualFold(query, string(id)) || strings.HasPrefix(query, "<") && strings.HasSuffix(query, ">")
}

// messagePage shows one message's state, timeline and available actions.
func (s *Server) messagePage(v *visit) (page, error) {
	id, err := mail.ParseMessageID(v.PathValue("id"))
	if err != nil {
		return problem(http.StatusNotFound, "Invalid queue ID", err.Error()), nil
	}
	show, err := v.api.Show(v.Context(), api.ShowRequest{ID: id})
	if err != nil {
		if errors.Is(err, api.ErrNotFound) {
			return problem(http.StatusNotFound, "Message not found", "It may be older than the history retention period."), nil
		}
		return page{}, err
	}
	m := presenter.MessageOf(v.clock, id, show, v.FormValue("each") != "")
	first, _ := strconv.Atoi(v.FormValue("recipients")) // an invalid offset means the first page
	m.ListFrom(first)
	main := struct {
		presenter.Message
		Actions []presenter.Button
	}{Message: m}
	if m.Open {
		s.addRouteFacts(v, &main.Message)
	}
	if m.Open && v.canOperate() {
		main.Actions = actionButtons(m)
	}
	if show.RetainedUntil != nil && v.canOperate() {
		main.Actions = []presenter.Button{{Name: "Resend…", To: presenter.MessageURL(string(id)) + "/resend"}}
	}
	if !m.Open {
		main.Facts = append(main.Facts, resendFacts(v)...)
	}
	if m.Failure.Sender != "" {
		s.findBounce(v, &main.Message)
	}
	if m.Failure.Unknown != "" {
		s.suggestRecipients(v, &main.Message)
	}
	title := m.Subject
	if title == "" {
		title = string(id)
	}
	return page{name: "message", title: presenter.Visible(title), navEntry: "Messages", main: main, live: true}, nil
}

// sitesPage lists the destinations, or redirects to the one named in the form.
func (s *Server) sitesPage(v *visit) (page, error) {
	if name := strings.Trim(v.FormValue("name"), " @."); name != "" {
		return page{to: presenter.SiteURL(mail.Fold(name))}, nil
	}
	return page{name: "sites", title: "Destinations", navEntry: "Destinations", main: presenter.SitesOf(v.clock, s.allSites(v), s.backlog(v), v.canOperate()), live: true}, nil
}

// sitePage shows the state of one destination or recipient domain.
func (s *Server) sitePage(v *visit) (page, error) {
	k := presenter.SiteInput{Name: v.PathValue("name")}
	k.Nodes, k.Backlog = s.sitesByNode(v, k.Name), s.backlog(v)
	if _, err := netip.ParseAddr(k.Name); err != nil && !strings.ContainsAny(k.Name, " :") { // it may be a domain
		k.Term = presenter.Term("to", k.Name)
		k.Open, k.Latest, k.Outcomes = s.search(v, k.Term+" is:open"), s.search(v, k.Term+" since:1d"), s.outcomes(v, k.Name)
	}
	if k.Term == "" || k.Nodes.HasMatch() && !hasMessages(k.Open) && !hasMessages(k.Latest) {
		k.UseHost(s.allSites(v))
		k.Open = s.search(v, k.Term+" is:open")
	} else if hasMessages(k.Open) {
		s.resolveDomainSite(v, &k)
	}
	k.Day = s.chart(v, k.ChartRequest(), slowQuery)
	return page{name: "site", title: presenter.Visible(k.Name), navEntry: "Destinations", main: presenter.SiteOf(v.clock, &k, v.canOperate()), live: true}, nil
}

// hasMessages reports whether a search is available and has found anything.
func hasMessages(s *api.Search) bool { return s != nil && len(s.Messages) > 0 }

// clusterPage shows the nodes, shards and alerts.
func (s *Server) clusterPage(v *visit) (page, error) {
	status, err := v.api.Status(v.Context())
	if err != nil {
		return page{}, err
	}
	return page{name: "cluster", title: "Cluster", navEntry: "Cluster", main: presenter.ClusterOf(v.clock, status, v.canOperate()), live: true}, nil
}
