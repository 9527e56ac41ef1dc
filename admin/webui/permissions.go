package webui

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
)

// route says who may request a page, and how a denial is audited.
type route struct {
	// role is the minimum role.
	role string
	// admitsLimited reports whether a URL is open to users who have the role only for some applications. If it is nil,
	// none is. An open page must get all its data from the admin API, which enforces the limit.
	admitsLimited func(*url.URL) bool
	// command names a denied action in the audit log, unless the URL does.
	command string
}

// limitedTo returns r, open to users who are limited to applications at the URLs that satisfy admits.
func (r route) limitedTo(admits func(*url.URL) bool) route {
	r.admitsLimited = admits
	return r
}

// named returns r with its command.
func (r route) named(command string) route {
	r.command = command
	return r
}

// isApplicationChart reports whether a URL names a chart of the stored statistics of applications.
func isApplicationChart(u *url.URL) bool {
	return isByApplication(u, "of") && u.Query().Get("last") != api.PeriodLive
}

// isApplicationRanking reports whether a URL names the ranking of applications.
func isApplicationRanking(u *url.URL) bool { return isByApplication(u, "by") }

// isNotReroute reports whether an action's URL names an action that leaves routing as it is.
func isNotReroute(u *url.URL) bool { return !strings.HasSuffix(u.Path, "reroute") }

// isByApplication reports whether a parameter of a statistics page is absent or selects applications.
func isByApplication(u *url.URL, parameter string) bool {
	by := statsKind(u.Query().Get(parameter))
	return by == "" || by == "application"
}

// audience is the part of a user's permissions that decides which routes are open.
type audience struct {
	role string
	// limitedRole is the highest role that the user has for some applications, or "".
	limitedRole string
}

// audienceOf returns the audience to which a user belongs.
func audienceOf(p api.Permissions) audience {
	switch {
	case len(p.Operate) > 0:
		return audience{p.Role, auth.RoleOperator}
	case len(p.View) > 0:
		return audience{p.Role, auth.RoleViewer}
	}
	return audience{role: p.Role}
}

// mayRequest reports whether the audience may request u, which matches the route with the given pattern.
func (s *Server) mayRequest(a audience, pattern string, u *url.URL) bool {
	r := s.routes[pattern]
	if (api.Permissions{Role: a.role}).HasRole(r.role) {
		return true
	}
	return r.admitsLimited != nil && api.Permissions{Role: a.limitedRole}.HasRole(r.role) && r.admitsLimited(u)
}

// mayFollow reports whether the audience may follow a link. Links within the current page are always allowed.
func (s *Server) mayFollow(a audience, link string) bool {
	if !strings.HasPrefix(link, "/") {
		return true
	}
	u, err := url.Parse(link)
	if err != nil {
		return false
	}
	_, pattern := s.pages.Handler(&http.Request{Method: http.MethodGet, URL: u})
	return s.mayRequest(a, pattern, u)
}

// openTemplates parses the templates for an audience, so that its pages have only the links that it may follow.
func (s *Server) openTemplates(a audience) (*templateSet, error) {
	s.templatesMu.Lock()
	defer s.templatesMu.Unlock()
	if s.templates[a] == nil {
		set, err := parseTemplates(func(link string) bool { return s.mayFollow(a, link) })
		if err != nil {
			return nil, err
		}
		s.templates[a] = set
	}
	return s.templates[a], nil
}

// visibleApplications returns the applications whose mail the user can see, or nil if the user sees all mail.
func (v *pageRequest) visibleApplications() []string {
	if v.user.HasRole(auth.RoleViewer) {
		return nil
	}
	return v.user.Applications(auth.RoleViewer)
}

// canOperate reports whether the user is an operator for all mail or for some applications.
func (v *pageRequest) canOperate() bool {
	return v.user.HasRole(auth.RoleOperator) || len(v.user.Operate) > 0
}

// canOperateOn reports whether the user is an operator for the mail of an application.
func (v *pageRequest) canOperateOn(application string) bool {
	return v.user.HasRole(auth.RoleOperator) || slices.Contains(v.user.Operate, application)
}
