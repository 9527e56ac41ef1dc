package webui

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// noSuchPage returns the 404 page.
func noSuchPage() page { return problemPage(http.StatusNotFound, "Page not found") }

// The valid parameter values of the statistics pages.
var (
	statsKinds   = []string{"sender", "application", "login", "client", "api-key", "domain", "host"}
	statsPeriods = []string{"hour", "day", "week"}
	statsOrders  = []string{"", "recipients", "messages", "delivered", "refused", "deferred", "failed", "bounces", "complaints", "time"}
)

// statsKind returns the kind that a parameter of a statistics page names.
func statsKind(parameter string) string {
	if parameter == "app" {
		return "application"
	}
	return parameter
}

// chart returns cached counts over time, or nil if they are not available.
func (s *Server) chart(v *pageRequest, q api.ChartRequest, p queryClass) *api.Chart {
	return cachedQuery(s, v, fmt.Sprintf("chart %q %d", q, p), p, func(ctx context.Context) (*api.Chart, error) {
		return v.api.Call(ctx, api.ProcChartShow, q)
	})
}

// maxRanked is the number of names that a page requests of a ranking.
const maxRanked = 1000

// top returns a cached ranking, or nil if it is not available.
func (s *Server) top(v *pageRequest, q api.TopRequest) *api.TopResponse {
	s.recordRead(v, "top", "")
	return cachedQuery(s, v, fmt.Sprint("top ", q), statsQuery, func(ctx context.Context) (*api.TopResponse, error) {
		return v.api.Call(ctx, api.ProcTopList, q)
	})
}

// maySeeStats reports whether the user may see the charts and reports of the named application.
func (v *pageRequest) maySeeStats(name string) bool {
	application, err := mail.ParseApplication(name)
	return v.visibleApplications() == nil || (err == nil && slices.Contains(v.visibleApplications(), application.String()))
}

// statsForbiddenPage returns the error page for when maySeeStats is false.
func statsForbiddenPage() page {
	return problemPage(http.StatusForbidden, "Permission denied", "You can see only the charts and reports of your own applications.")
}

// statsUnavailablePage returns the error page for when statistics cannot be read.
func statsUnavailablePage() page {
	return problemPage(http.StatusServiceUnavailable, "Statistics are temporarily unavailable", "Try again in a moment, or use another node.")
}

// chartsPage shows the charts for all mail or for one name.
func (s *Server) chartsPage(v *pageRequest) (page, error) {
	q := api.ChartRequest{Kind: statsKind(v.FormValue("of")), Name: v.FormValue("name"), Period: cmp.Or(v.FormValue("last"), "day")}
	live := q == api.ChartRequest{Period: api.PeriodLive}
	if (!live && !slices.Contains(statsPeriods, q.Period)) || (q.Kind == "") != (q.Name == "") || (q.Kind != "" && !slices.Contains(statsKinds, q.Kind)) {
		return noSuchPage(), nil
	}
	if q.Kind != "" && !v.maySeeStats(q.Name) {
		return statsForbiddenPage(), nil
	}
	class := statsQuery
	if live {
		class = overviewQuery
	}
	data := s.chart(v, q, class)
	if data == nil {
		return statsUnavailablePage(), nil
	}
	main := presenter.NewChartsPage(v.clock, q, data, v.canOperate())
	if q.Kind == "" && v.visibleApplications() != nil {
		main.NameApplications(v.visibleApplications(), q.Period)
	}
	return page{name: "charts", title: main.Headline.String(), navEntry: "Charts", data: main, live: true}, nil
}

// sendersPage shows the top senders or destinations.
func (s *Server) sendersPage(v *pageRequest) (page, error) {
	by := "sender"
	if v.visibleApplications() != nil {
		by = "application"
	}
	q := api.TopRequest{
		GroupBy: cmp.Or(statsKind(v.FormValue("by")), by), Period: cmp.Or(v.FormValue("last"), "day"), Order: v.FormValue("order"), Limit: maxRanked,
	}
	if !slices.Contains(statsKinds, q.GroupBy) || !slices.Contains(statsPeriods, q.Period) || !slices.Contains(statsOrders, q.Order) {
		return noSuchPage(), nil
	}
	top := s.top(v, q)
	if top == nil {
		return statsUnavailablePage(), nil
	}
	main := presenter.NewTopPage(v.clock, q, top)
	return page{name: "senders", title: main.Headline.String(), navEntry: "Senders", data: main, live: true}, nil
}

// auditPage shows the audit log, filtered by day, class and search words.
func (s *Server) auditPage(v *pageRequest) (page, error) {
	day := v.FormValue("day")
	q := api.AuditRequest{Query: strings.TrimSpace(v.FormValue("words"))}
	if class := v.FormValue("class"); class != "" {
		q.Classes = strings.Split(class, ",")
	}
	y, m, d := v.clock.Now.In(v.clock.Zone).Date()
	midnight := func(days int) *api.Time { return &api.Time{Time: time.Date(y, m, d+days, 0, 0, 0, 0, v.clock.Zone)} }
	switch day {
	case "": // all days
	case "today":
		q.Since = midnight(0)
	case "yesterday":
		q.Since = midnight(-1)
		q.Until = midnight(0)
	default:
		return noSuchPage(), nil
	}
	if before, err := time.Parse(presenter.URLTimeLayout, v.FormValue("before")); err == nil {
		q.Until = &api.Time{Time: before}
	}
	records, err := v.api.Call(v.Context(), api.ProcAuditList, q)
	if err != nil {
		return page{}, err
	}
	main := presenter.NewAuditPage(v.clock, day, v.FormValue("class"), q.Query, records, admin.AuditWording())
	if v.visibleApplications() != nil { // a team sees only actions
		main.Classes = nil
	}
	return page{name: "audit", title: "Audit log", navEntry: "Audit log", data: main}, nil
}
