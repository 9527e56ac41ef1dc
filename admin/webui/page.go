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
	// navEntry names the entry of the menu to which the page belongs.
	navEntry string
	query    string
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
		role := s.routes[r.Pattern].role
		switch admitted := s.mayRequest(audienceOf(user.Permissions), r.Pattern, r.URL); {
		case user.IsZero():
			s.serveUnauthenticated(w, r, user)
			return
		case !admitted && r.Pattern == "GET /{$}" && r.Context().Value(mainContentKey{}) == nil: // the overview is about the whole cluster
			http.Redirect(w, r, teamHome(user.Permissions), http.StatusSeeOther)
			return
		case !admitted:
			if r.Method == http.MethodPost && s.o.Records != nil {
				s.o.Records.RecordDenial(r.Context(), user.Name, s.commandName(r), cmp.Or(r.PathValue("name"), r.PathValue("id")), api.RoleName(role))
			}
			v := &pageRequest{Request: r, user: user, clock: clockOf(r), w: w}
			required := "This page requires the " + api.RoleName(role) + " role"
			if len(user.Applications(role)) > 0 {
				required += " for all applications"
			}
			s.writePage(v, problemPage(http.StatusForbidden, "Permission denied", required+". Your role is "+user.Describe()+"."))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
		defer cancel()
		next(&pageRequest{Request: r.WithContext(ctx), user: user, api: s.o.ClientFor(user.Name, user.Permissions), clock: clockOf(r), w: w})
	})
}

// commandName returns the name under which the action that r requests appears in the audit log.
func (s *Server) commandName(r *http.Request) string {
	if operation := r.PathValue("order"); operation == "suspend" || operation == "resume" {
		return "site " + operation
	}
	return cmp.Or(s.routes[r.Pattern].command, messageActions[r.PathValue("act")].command, retainedActions[r.PathValue("action")].command, r.Pattern)
}

// mainContentKey is the context key of the buffer that receives a page's main content during a live update.
type mainContentKey struct{}

// pageHandler adapts f to a handler that turns errors and panics into error pages.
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
			p = problemPage(http.StatusInternalServerError, "Internal error",
				"This page failed because of a bug. See the log of "+s.o.Node+" for details. Mail delivery is not affected.")
		}
		if p.redirectTo != "" && !v.isLiveUpdate() {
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
		return problemPage(http.StatusServiceUnavailable, "The cluster is not responding",
			"It has no quorum, is still electing a leader, or a node is unreachable.", "Check the Cluster page for the cause, or try again in a moment.")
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
	Actions  []presenter.Button `json:"Actions"`
	// Secret is shown only in the response to the first submission of a form, and is never stored.
	Secret string `json:"-"`
}

// writePage renders p with the navigation and footer, and writes it to the client. A live update gets only the main
// content.
func (s *Server) writePage(v *pageRequest, p page) {
	if part, ok := v.Context().Value(mainContentKey{}).(*[]byte); ok {
		isFinal := p.status == http.StatusForbidden || p.status == http.StatusNotFound // the user has lost access, or the subject is gone
		if set, err := s.openTemplates(audienceOf(v.user.Permissions)); (p.live || isFinal) && err == nil {
			*part, _ = set.RenderMain(p.name, layoutData{Main: p.data, Stale: s.isStale()})
		}
		return
	}
	p = withUnsentText(v, p)
	f := layoutData{
		Title: p.title, User: v.user.Name, Role: v.user.Describe(), CanLogOut: v.user.CanLogOut, Query: p.query,
		Zone: v.clock.Zone.String(), AsOf: v.clock.WithSeconds(v.clock.Now), ZoneNote: v.clock.ZoneNote(),
		Node: s.o.Node, Main: p.data, Refresh: autoRefresh{Soon: p.reload},
	}
	f.Stale = s.isStale()
	f.Menu = menu
	f.MenuEntry = currentMenuEntry(v.URL, p.navEntry)
	current := v.URL.RequestURI()
	if p.live {
		f.Live = "/live?page=" + url.QueryEscape(current)
	}
	f.OtherNodes = s.otherNodes(current)
	v.w.Header().Set("Content-Security-Policy", contentSecurityPolicyFor(f.OtherNodes))
	s.render(v.w, audienceOf(v.user.Permissions), p.name, p.status, f)
}

// isStale reports whether pages must warn that their content may be incomplete.
func (s *Server) isStale() bool { return s.o.IsStale != nil && s.o.IsStale() }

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
