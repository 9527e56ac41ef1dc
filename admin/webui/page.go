package webui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/goroutine"
)

// pageRequest is a request from an authenticated user.
type pageRequest struct {
	*http.Request
	user  auth.User
	api   *api.Client
	clock presenter.Clock
	w     http.ResponseWriter
	// prefetch marks an internal request that warms the cache for the next page.
	prefetch bool
	// refusal is why the submitted form is shown again, or "".
	refusal string
}

// isLiveUpdate reports whether the request renders an update for a page that is already open.
func (v *pageRequest) isLiveUpdate() bool { return v.Context().Value(mainContentKey{}) != nil }

// page is the result of a page handler.
type page struct {
	// name selects the template, and main is its data.
	name  string
	data  any
	title string
	// navEntry is the active navigation entry.
	navEntry string
	query    string
	// focusSearch focuses the search box.
	focusSearch bool
	// live enables live updates.
	live bool
	// reload makes the page reload soon, even without JavaScript.
	reload bool
	status int
	// redirectTo, if set, redirects the browser instead.
	redirectTo string
}

// pageTimeout limits the queries of one page.
const pageTimeout = 10 * time.Second

// handler serves a request from an authorized user.
type handler func(v *pageRequest)

// requireRole wraps next so that only users with its route's role reach it. Others get the login page or a
// permission error.
func (s *Server) requireRole(next handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user := s.o.Auth.Authenticate(r)
		role := s.routeRoles[r.Pattern]
		switch admitted := s.mayRequest(audienceOf(user.Permissions), r.Pattern, r.URL); {
		case user.IsZero():
			s.serveUnauthenticated(w, r, user)
			return
		case !admitted && r.Pattern == "GET /{$}": // the overview is about the whole cluster
			http.Redirect(w, r, teamHome(user.Permissions), http.StatusSeeOther)
			return
		case !admitted:
			if r.Method == http.MethodPost && s.o.Records != nil {
				s.o.Records.RecordDenial(r.Context(), user.Name, commandName(r), cmp.Or(r.PathValue("name"), r.PathValue("id")), roleNames[role])
			}
			v := &pageRequest{Request: r, user: user, clock: clockOf(r), w: w}
			required := "This page requires the " + roleNames[role] + " role"
			if len(user.Applications(role)) > 0 {
				required += " for all applications"
			}
			s.writePage(v, problemPage(http.StatusForbidden, "Permission denied", required+". Your role is "+describeRole(user.Permissions)+"."))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
		defer cancel()
		next(&pageRequest{Request: r.WithContext(ctx), user: user, api: s.o.ClientFor(user.Name, user.Permissions), clock: clockOf(r), w: w})
	})
}

// routeCommands maps the routes of actions to the command names that appear in the audit log.
var routeCommands = map[string]string{
	"POST /message/{id}/resend": "queue resend", "POST /site/{name}/reroute": "site reroute", "POST /node/{name}/stop": "cluster drain",
	"POST /app/{name}/lift": "suppression remove", "POST /app/{name}/pause": "site suspend", "POST /app/{name}/resume": "site resume",
	"POST /config/try": "cluster config preview", "POST /config/try/{id}": "cluster config push",
	"POST /config/version/{number}": "cluster config back",
	"POST /config/confirm":          "cluster config confirm", "POST /transcripts": "transcript", "POST /transcript/{id}/stop": "transcript --stop",
}

// commandName returns the name under which the action that r requests appears in the audit log.
func commandName(r *http.Request) string {
	if operation := r.PathValue("order"); operation == "suspend" || operation == "resume" {
		return "site " + operation
	}
	return cmp.Or(routeCommands[r.Pattern], messageActions[r.PathValue("act")].command, retainedActions[r.PathValue("action")].command, r.Pattern)
}

// mainContentKey is the context key of the buffer that receives a page's main content during a live update.
type mainContentKey struct{}

// pageHandler adapts f to a handler that turns errors and panics into error pages, and renders the whole page or
// only its main content.
func (s *Server) pageHandler(f pageFunc) handler {
	return func(v *pageRequest) {
		var p page
		if goroutine.CatchPanic(s.o.Log, v.URL.Path, func() {
			var err error
			p, err = f(v)
			if err != nil {
				p = errorPage(v, err)
			}
		}) != nil {
			p = problemPage(http.StatusInternalServerError, "Internal error", "This page failed because of a bug. See the log of "+s.o.Node+" for details. Mail delivery is not affected.")
		}
		if part, ok := v.Context().Value(mainContentKey{}).(*[]byte); ok {
			if set, err := s.openTemplates(audienceOf(v.user.Permissions)); p.live && err == nil {
				*part, _ = set.RenderMain(p.name, p.data)
			}
			return
		}
		if p.redirectTo != "" {
			http.Redirect(v.w, v.Request, p.redirectTo, http.StatusSeeOther)
			return
		}
		s.writePage(v, p)
	}
}

// isUnavailable reports whether err means that the cluster did not respond, as opposed to rejecting the
// request.
func isUnavailable(v *pageRequest, err error) bool {
	return err != nil && (errors.Is(err, api.ErrNoQuorum) || v.Context().Err() != nil)
}

// errorPage returns the page for a failed API call.
func errorPage(v *pageRequest, err error) page {
	if v.Method == http.MethodPost && errors.Is(err, api.ErrOutcomeUnknown) {
		return problemPage(http.StatusServiceUnavailable, "The outcome is unknown", err.Error(), "Check the Cluster page for the cause.")
	}
	if isUnavailable(v, err) {
		return problemPage(http.StatusServiceUnavailable, "The cluster is not responding", err.Error(), "Check the Cluster page for the cause, or try again in a moment.")
	}
	return problemPage(http.StatusBadGateway, "The request failed", err.Error())
}

// problemPage returns an error page with the given status, headline and notes.
func problemPage(status int, headline string, notes ...string) page {
	main := notice{Headline: presenter.NewLine(headline), Actions: []presenter.Button{{Name: "Overview", To: "/"}, {Name: "Cluster", To: "/cluster"}}}
	for _, n := range notes {
		main.Notes = append(main.Notes, presenter.NewLine(presenter.DiagnosticText(n)))
	}
	return page{name: "problem", title: headline, data: main, status: status}
}

// notice is the template data of the pages "problem" and "done".
type notice struct {
	Headline presenter.Line     `json:"Headline"`
	Notes    []presenter.Line   `json:"Notes"`
	Left     []presenter.Line   `json:"Left"`
	Actions  []presenter.Button `json:"Actions"`
}

// writePage renders p with the navigation and footer, and writes it to the client.
func (s *Server) writePage(v *pageRequest, p page) {
	f := layoutData{
		Title: p.title, User: v.user.Name, Role: describeRole(v.user.Permissions), CanLogOut: v.user.CanLogOut, Query: p.query, FocusSearch: p.focusSearch,
		Zone: v.clock.Zone.String(), AsOf: v.clock.WithSeconds(v.clock.Now), ZoneNote: v.clock.ZoneNote(), Node: s.o.Node, Main: p.data, Refresh: autoRefresh{Soon: p.reload},
	}
	f.Pages = []navLink{
		{Name: "Overview", To: "/"}, {Name: "Messages", To: "/messages"}, {Name: "Destinations", To: "/sites"}, {Name: "Senders", To: "/senders"},
		{Name: "Charts", To: "/charts"}, {Name: "Report", To: "/report"}, {Name: "Cluster", To: "/cluster"}, {Name: "Apps", To: "/apps"}, {Name: "Audit", To: "/audit"},
	}
	for i := range f.Pages {
		f.Pages[i].Current = f.Pages[i].Name == p.navEntry
	}
	current := v.URL.RequestURI()
	if p.live {
		f.Live = "/live?page=" + url.QueryEscape(current)
	}
	f.OtherNodes = s.otherNodes(current)
	v.w.Header().Set("Content-Security-Policy", contentSecurityPolicyFor(f.OtherNodes))
	s.render(v.w, audienceOf(v.user.Permissions), p.name, p.status, f)
}

// render executes the named template for an audience and writes the result. A status of 0 means 200.
func (s *Server) render(w http.ResponseWriter, a audience, name string, status int, f layoutData) {
	var text []byte
	set, err := s.openTemplates(a)
	if err == nil {
		text, err = set.RenderPage(name, f)
	}
	if err != nil {
		s.o.Log.Error("failed to render web UI page", "page", name, "error", err)
		http.Error(w, "cannot render this page; see the node’s log for details", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if status != 0 {
		w.WriteHeader(status)
	}
	_, _ = w.Write(text) // the client may have disconnected
}

// clockOf returns the current time in the user's time zone, which the script stores in a cookie. It falls back
// to the node's zone.
func clockOf(r *http.Request) presenter.Clock {
	c := presenter.Clock{Now: time.Now(), Zone: time.Local}
	if cookie, err := r.Cookie("zone"); err == nil {
		if name, err := url.QueryUnescape(cookie.Value); err == nil && name != "" && name != "Local" {
			if zone, err := time.LoadLocation(name); err == nil {
				c.Zone = zone
			}
		}
	}
	// Use the name UTC for an unnamed local zone with no offset.
	if c.Zone == time.Local && c.Zone.String() == "Local" {
		if _, offset := c.Now.Zone(); offset == 0 {
			c.Zone = time.UTC
		}
	}
	return c
}
