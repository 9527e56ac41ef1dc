package webui

import (
	"cmp"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// overviewPage shows whether mail is flowing and what needs attention.
func (s *Server) overviewPage(v *pageRequest) (page, error) {
	return page{name: "overview", title: "Overview", navEntry: "Overview", data: presenter.NewOverviewPage(v.clock, s.overviewData(v)), live: true, focusSearch: true}, nil
}

// messagesPage shows the search form, and the messages and rejections that match its query. Without a query it
// shows the latest mail. A submitted form redirects to the query that its fields stand for.
func (s *Server) messagesPage(v *pageRequest) (page, error) {
	if query, submitted := presenter.FormQuery(v.URL.Query()); submitted {
		return page{redirectTo: presenter.SearchURL(query)}, nil
	}
	query := strings.TrimSpace(v.FormValue("q"))
	if pastedQuery := presenter.PastedQuery(query); pastedQuery != query {
		return page{redirectTo: presenter.SearchURL(pastedQuery)}, nil
	}
	p := page{name: "messages", title: cmp.Or(presenter.RevealHidden(query), "Messages"), navEntry: "Messages", query: query, focusSearch: query == ""}
	req := api.SearchRequest{Query: query, Cursor: v.FormValue("cursor"), Limit: latestMessages, Zone: v.clock.Zone.String()}
	if query != "" {
		s.o.Log.InfoContext(v.Context(), "search", "by", v.user.Name, "query", query)
		req.Limit = 100
	}
	var main presenter.SearchPage
	found, err := v.api.Search(v.Context(), req)
	switch {
	case isUnavailable(v, err):
		return p, err
	case err != nil:
		found = new(api.Search)
		p.status = http.StatusBadRequest
		main = presenter.InvalidSearchPage(toSentence(err.Error()))
		main.AddSuggestions(append(presenter.SuggestCorrected(query), presenter.SuggestSubject(query)...))
	case query == "":
		main = presenter.LatestMailPage(v.clock, found)
		if req.Cursor != "" {
			main.Headline = presenter.NewLine("Older mail")
		}
		main.Actions = append(main.Actions, presenter.Button{Name: "Dead letters", To: presenter.DeadLettersURL("")})
	case found.OnlyRejected:
		req.Partial = true
		rejections, err := v.api.Rejections(v.Context(), req)
		if err != nil {
			return p, err
		}
		main = presenter.NewRejectionsPage(v.clock, query, found.Interpretation, rejections)
		if found.OnlyDiscarded {
			main = presenter.NewDiscardsPage(v.clock, query, found.Interpretation, rejections)
		}
		if req.Cursor != "" {
			main.Headline = presenter.OlderRecordsHeadline(rejections, found.OnlyDiscarded)
		}
	case len(found.Messages) == 1 && found.Cursor+req.Cursor == "" && isIDQuery(query, found.Messages[0].ID):
		return page{redirectTo: presenter.MessageURL(string(found.Messages[0].ID))}, nil
	default:
		main = s.searchResults(v, req, found)
	}
	main.Form = presenter.NewSearchForm(query, found.Interpretation, v.visibleApplications())
	p.data = main
	return p, nil
}

// searchResults presents the messages that a search has found, with partial matches, rejections or suggestions.
func (s *Server) searchResults(v *pageRequest, req api.SearchRequest, found *api.Search) presenter.SearchPage {
	operable := slices.ContainsFunc(found.Messages, func(m api.Found) bool { return v.canOperateOn(m.Owner) })
	main := presenter.NewSearchPage(v.clock, req.Query, found, operable)
	if req.Cursor != "" || found.Cursor != "" {
		main.SetPosition(req.Query, found, searchPosition(v, req, found))
	}
	req.Partial = true
	next := req
	next.Cursor = v.FormValue("partial")
	partial, err := v.api.Search(api.WithoutAudit(v.Context()), next) // the query has just been recorded
	if err != nil {
		partial = &api.Search{Missing: []string{err.Error()}}
	}
	main.AddPartial(v.clock, req.Query, partial)
	req.Limit = maxShownRejections
	if req.Cursor == "" {
		rejections, err := v.api.Rejections(v.Context(), req)
		if err != nil {
			rejections = &api.Rejections{Missing: []string{"rejected mail: " + err.Error()}}
		}
		main.AddRejections(v.clock, req.Query, rejections)
	}
	if len(found.Messages)+len(main.Partial.Rows)+len(main.Refused.Rows)+len(main.Discarded.Rows) == 0 && found.Cursor+req.Cursor == "" {
		main.AddSuggestions(s.suggestQueries(v, req.Query, found.Interpretation))
	}
	return main
}

// latestMessages is the page size when there is no query. It keeps the search examples within reach.
const latestMessages = 25

// maxShownRejections is how many rejections are shown alongside the messages that a search finds.
const maxShownRejections = 5

// isIDQuery reports whether query is the queue ID id or a Message-ID. Its only match is then opened directly.
func isIDQuery(query string, id mail.MessageID) bool {
	return strings.EqualFold(query, string(id)) || (strings.HasPrefix(query, "<") && strings.HasSuffix(query, ">"))
}

// messagePage shows one message's state, timeline and available actions.
func (s *Server) messagePage(v *pageRequest) (page, error) {
	id, err := mail.ParseMessageID(v.PathValue("id"))
	if err != nil {
		return problemPage(http.StatusNotFound, "Invalid queue ID", err.Error()), nil
	}
	show, err := v.api.Show(v.Context(), api.ShowRequest{ID: id})
	if err != nil {
		if errors.Is(err, api.ErrNotFound) {
			return problemPage(http.StatusNotFound, "Message not found", "It may be older than the history retention period."), nil
		}
		return page{}, err
	}
	m := presenter.NewMessagePage(v.clock, id, show, v.FormValue("each") != "")
	first, _ := strconv.Atoi(v.FormValue("recipients")) // an invalid offset means the first page
	m.ListFrom(first)
	main := struct {
		presenter.Message
		Actions []presenter.Button
	}{Message: m}
	if m.Open {
		s.addRouteFacts(v, &main.Message)
	}
	if m.Open && v.canOperateOn(m.Owner) {
		main.Actions = actionButtons(m, show)
	}
	if show.CanResend() && v.canOperateOn(m.Owner) {
		main.Actions = []presenter.Button{{Name: "Resend…", To: presenter.MessageURL(string(id)) + "/resend"}}
	}
	if n := show.Notification; m.Open && n != nil && n.Retained && v.canOperateOn(m.Owner) {
		main.Actions = append(main.Actions, presenter.ResendFailedButton(string(id)))
	}
	if m.Failure.Unknown != "" {
		s.suggestRecipients(v, &main.Message)
	}
	title := m.Subject
	if title == "" {
		title = string(id)
	}
	return page{name: "message", title: presenter.RevealHidden(title), navEntry: "Messages", data: main, live: true}, nil
}

// sitesPage lists the destinations, or redirects to the one named in the form.
func (s *Server) sitesPage(v *pageRequest) (page, error) {
	if name := strings.Trim(v.FormValue("name"), " @."); name != "" {
		return page{redirectTo: presenter.SiteURL(mail.Fold(name))}, nil
	}
	return page{name: "sites", title: "Destinations", navEntry: "Destinations", data: presenter.NewSitesPage(v.clock, s.allSites(v), s.backlog(v), v.canOperate()), live: true}, nil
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
	if input.Term == "" || (input.IsNextHop() && !hasMessages(input.Queued) && !hasMessages(input.Latest)) {
		input.UseHost(s.allSites(v))
		input.Queued = s.search(v, input.QueuedQuery())
	} else if hasMessages(input.Queued) {
		s.resolveDomainSite(v, &input)
	}
	input.Day = s.chart(v, input.ChartRequest(), slowQuery)
	return page{name: "site", title: presenter.RevealHidden(presenter.SiteName(input.Name)), navEntry: "Destinations", data: presenter.NewSitePage(v.clock, &input, v.canOperate()), live: true}, nil
}

// hasMessages reports whether a search is available and has found anything.
func hasMessages(s *api.Search) bool { return s != nil && len(s.Messages) > 0 }

// clusterPage shows the nodes, shards and alerts.
func (s *Server) clusterPage(v *pageRequest) (page, error) {
	status, err := v.api.Status(v.Context())
	if err != nil {
		return page{}, err
	}
	return page{name: "cluster", title: "Cluster", navEntry: "Cluster", data: presenter.NewClusterPage(v.clock, status, v.canOperate()), live: true}, nil
}
