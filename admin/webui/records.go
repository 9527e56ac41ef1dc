package webui

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// noSuchPage returns the 404 page.
func noSuchPage() page { return problemPage(http.StatusNotFound, "Page not found") }

// The valid parameter values of the statistics pages.
var (
	statsKinds   = []string{"sender", "application", "login", "client", "app", "domain", "host"}
	statsPeriods = []string{"hour", "day", "week"}
	statsOrders  = []string{"", "recipients", "messages", "delivered", "refused", "deferred", "failed", "bounces", "complaints", "time"}
)

// chart returns cached counts over time, or nil if they are not available.
func (s *Server) chart(v *pageRequest, q api.ChartRequest, p queryClass) *api.Chart {
	return cachedQuery(s, v, fmt.Sprintf("chart %q %d", q, p), p, func(ctx context.Context) (*api.Chart, error) { return v.api.Chart(ctx, q) })
}

// maxRanked is the number of names that a page requests of a ranking.
const maxRanked = 1000

// top returns a cached ranking, or nil if it is not available.
func (s *Server) top(v *pageRequest, q api.TopRequest) *api.TopResponse {
	s.recordRead(v, "top", "")
	return cachedQuery(s, v, fmt.Sprint("top ", q), statsQuery, func(ctx context.Context) (*api.TopResponse, error) { return v.api.Top(ctx, q) })
}

// maySeeFigures reports whether the user may see the charts and reports of the named application.
func (v *pageRequest) maySeeFigures(name string) bool {
	application, err := mail.ParseApplication(name)
	return v.limit() == nil || (err == nil && slices.Contains(v.limit(), application.String()))
}

// statsForbiddenPage returns the error page for when maySeeFigures is false.
func statsForbiddenPage() page {
	return problemPage(http.StatusForbidden, "Permission denied", "You can see only the charts and reports of your own applications.")
}

// statsUnavailablePage returns the error page for when statistics cannot be read.
func statsUnavailablePage() page {
	return problemPage(http.StatusServiceUnavailable, "Statistics are temporarily unavailable", "Try again in a moment, or use another node.")
}

// chartsPage shows the charts for all mail or for one name.
func (s *Server) chartsPage(v *pageRequest) (page, error) {
	q := api.ChartRequest{Of: v.FormValue("of"), Name: v.FormValue("name"), Last: cmp.Or(v.FormValue("last"), "day")}
	live := q == api.ChartRequest{Last: api.PeriodLive}
	if !live && !slices.Contains(statsPeriods, q.Last) || (q.Of == "") != (q.Name == "") || q.Of != "" && !slices.Contains(statsKinds, q.Of) {
		return noSuchPage(), nil
	}
	if q.Of != "" && !v.maySeeFigures(q.Name) {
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
	main := presenter.ChartsOf(v.clock, q, data, v.canOperate())
	if q.Of == "" && v.limit() != nil {
		main.NameApplications(v.limit(), q.Last)
	}
	return page{name: "charts", title: main.Headline.String(), navEntry: "Charts", main: main, live: true}, nil
}

// sendersPage shows the top senders or destinations.
func (s *Server) sendersPage(v *pageRequest) (page, error) {
	by := "sender"
	if v.limit() != nil {
		by = "application"
	}
	q := api.TopRequest{By: cmp.Or(v.FormValue("by"), by), Last: cmp.Or(v.FormValue("last"), "day"), Order: v.FormValue("order"), Limit: maxRanked}
	if !slices.Contains(statsKinds, q.By) || !slices.Contains(statsPeriods, q.Last) || !slices.Contains(statsOrders, q.Order) {
		return noSuchPage(), nil
	}
	top := s.top(v, q)
	if top == nil {
		return statsUnavailablePage(), nil
	}
	main := presenter.TopOf(v.clock, q, top)
	return page{name: "senders", title: main.Headline.String(), navEntry: "Senders", main: main, live: true}, nil
}

// auditPage shows the audit log, filtered by day, class and search words.
func (s *Server) auditPage(v *pageRequest) (page, error) {
	day, q := v.FormValue("day"), api.AuditRequest{Query: strings.TrimSpace(v.FormValue("words"))}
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
		q.Since, q.Until = midnight(-1), midnight(0)
	default:
		return noSuchPage(), nil
	}
	if before, err := time.Parse(presenter.TimeInURL, v.FormValue("before")); err == nil {
		q.Until = &api.Time{Time: before}
	}
	records, err := v.api.Audit(v.Context(), q)
	if err != nil {
		return page{}, err
	}
	main := presenter.AuditOf(v.clock, day, v.FormValue("class"), q.Query, records)
	if v.limit() != nil { // a team sees only actions
		main.Classes = nil
	}
	return page{name: "audit", title: "Audit log", navEntry: "Audit", main: main}, nil
}
