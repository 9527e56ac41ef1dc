package webui

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/access"
	"quorumta/internal/admin/webui/presenter"
	"quorumta/internal/admin/webui/templates"
	"quorumta/internal/system/panics"
)

// visit is a request of somebody who has come in.
type visit struct {
	*http.Request
	who   access.Person
	api   *api.Client
	clock presenter.Clock
	w     http.ResponseWriter
	// ahead: it is not the person who asks, but we, for the page that comes next.
	ahead bool
}

// may reports whether the person may act.
func (v *visit) may() bool { return v.who.May(access.Operate) }

// follows reports whether this is for a page that is open already, and kept up to date.
func (v *visit) follows() bool { return v.Context().Value(partKey{}) != nil }

// page is what a handler answers.
type page struct {
	// name is its template, main what that gets.
	name  string
	main  any
	title string
	// here is the entry of the navigation that it belongs to.
	here  string
	query string
	// ready has the search box take what is typed.
	ready bool
	// live: changes are shown as they happen.
	live bool
	// going: it changes soon, also for who has no script.
	going  bool
	status int
	// to has the browser go on to another page instead.
	to string
}

// patience is how long a page may take to find out what it shows.
const patience = 10 * time.Second

// handler answers somebody who may.
type handler func(v *visit)

// guarded lets those through who have the role, and asks all others to log in.
func (s *Server) guarded(role string, next handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who := s.o.Door.Who(r)
		switch {
		case who.Role == "":
			s.stranger(w, r, who)
			return
		case !who.May(role):
			v := &visit{Request: r, who: who, clock: clockOf(r), w: w}
			s.write(v, problem(http.StatusForbidden, "Permission denied", "This page requires the "+does[role]+" role. Your role is "+does[who.Role]+"."))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		next(&visit{Request: r.WithContext(ctx), who: who, api: s.o.As(who.Name, who.Role), clock: clockOf(r), w: w})
	})
}

// partKey is the context key of who wants a page's own part alone.
type partKey struct{}

// page serves a page, or its own part.
func (s *Server) page(role string, f func(*visit) (page, error)) http.Handler {
	return s.guarded(role, func(v *visit) {
		var p page
		if panics.Try(s.o.Log, v.URL.Path, func() {
			var err error
			if p, err = f(v); err != nil {
				p = failed(v, err)
			}
		}) != nil {
			p = problem(http.StatusInternalServerError, "Internal error", "This page failed because of a bug. See the log of "+s.o.Node+" for details. Mail delivery is not affected.")
		}
		if part, ok := v.Context().Value(partKey{}).(*[]byte); ok {
			if p.live {
				*part, _ = s.book.Main(p.name, p.main)
			}
			return
		}
		if p.to != "" {
			http.Redirect(v.w, v.Request, p.to, http.StatusSeeOther)
			return
		}
		s.write(v, p)
	})
}

// unanswered reports whether an error says that nobody could answer, whatever was asked.
func unanswered(v *visit, err error) bool {
	return err != nil && (errors.Is(err, api.ErrNoMajority) || v.Context().Err() != nil)
}

// failed is the page of what could not be found out or done.
func failed(v *visit, err error) page {
	if unanswered(v, err) {
		return problem(http.StatusServiceUnavailable, "The cluster is not responding", err.Error(), "Check the Cluster page for the cause, or try again in a moment.")
	}
	return problem(http.StatusBadGateway, "The request failed", err.Error())
}

// problem is a page that says what is wrong.
func problem(status int, headline string, notes ...string) page {
	main := notice{Headline: presenter.Of(headline), Acts: []presenter.Button{{Name: "Overview", To: "/"}, {Name: "Cluster", To: "/cluster"}}}
	for _, n := range notes {
		main.Notes = append(main.Notes, presenter.Of(presenter.Named(n)))
	}
	return page{name: "problem", title: headline, main: main, status: status}
}

// notice is what the pages "problem" and "done" get.
type notice struct {
	Headline presenter.Line
	Notes    []presenter.Line
	Left     []presenter.Line
	Acts     []presenter.Button
}

// does maps the stored value of a role to the name that users see.
var does = map[string]string{access.Look: "viewer", access.Operate: "operator", access.Administer: "admin"}

// write writes a whole page.
func (s *Server) write(v *visit, p page) {
	f := templates.Frame{
		Title: p.title, Who: v.who.Name, Does: does[v.who.Role], CanLeave: v.who.Leaves, Query: p.query, Ready: p.ready,
		Zone: v.clock.Zone.String(), AsOf: v.clock.Exactly(v.clock.Now), Zoned: v.clock.Called(), Node: s.o.Node, Main: p.main, Again: templates.Again{Soon: p.going},
	}
	f.Pages = []templates.Page{
		{Name: "Overview", To: "/"}, {Name: "Messages", To: "/messages"}, {Name: "Destinations", To: "/sites"}, {Name: "Senders", To: "/senders"},
		{Name: "Charts", To: "/charts"}, {Name: "Cluster", To: "/cluster"}, {Name: "Apps", To: "/apps"}, {Name: "Audit", To: "/audit"},
	}
	for i := range f.Pages {
		f.Pages[i].Here = f.Pages[i].Name == p.here
	}
	here := v.URL.RequestURI()
	if p.live {
		f.Live = "/live?page=" + url.QueryEscape(here)
	}
	connects := "connect-src 'self'"
	for name, at := range s.o.Elsewhere() {
		if u, err := url.Parse(at); err == nil && !strings.ContainsAny(u.Host, ";,'[") {
			connects += " " + u.Scheme + "://" + u.Host // the script looks which of them answers
		}
		f.Elsewhere = append(f.Elsewhere, templates.Page{Name: name, To: strings.TrimSuffix(at, "/") + here})
	}
	slices.SortFunc(f.Elsewhere, func(a, b templates.Page) int { return strings.Compare(a.Name, b.Name) })
	v.w.Header().Set("Content-Security-Policy", strings.Replace(policy, "connect-src 'self'", connects, 1))
	s.send(v.w, p.name, p.status, f)
}

func (s *Server) send(w http.ResponseWriter, name string, status int, f templates.Frame) {
	text, err := s.book.Whole(name, f)
	if err != nil {
		s.o.Log.Error("failed to render web UI page", "page", name, "error", err)
		http.Error(w, "cannot render this page; see the node’s log for details", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if status != 0 {
		w.WriteHeader(status)
	}
	_, _ = w.Write(text) // who has gone needs no page
}

// clockOf is the time as the reader has it: the script names the zone in a cookie.
func clockOf(r *http.Request) presenter.Clock {
	c := presenter.Clock{Now: time.Now(), Zone: time.Local}
	if named, err := r.Cookie("zone"); err == nil {
		if name, err := url.QueryUnescape(named.Value); err == nil && name != "" && name != "Local" {
			if zone, err := time.LoadLocation(name); err == nil {
				c.Zone = zone
			}
		}
	}
	if c.Zone == time.Local && c.Zone.String() == "Local" {
		if _, offset := c.Now.Zone(); offset == 0 {
			c.Zone = time.UTC
		}
	}
	return c
}
