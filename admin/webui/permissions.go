package webui

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
)

// limitedRoutes lists the routes that are open to users who are limited to some applications, each with an
// optional condition on the URL. These routes get all their data from the admin API, which enforces the limit.
var limitedRoutes = map[string]func(*url.URL) bool{
	"GET /messages": nil, "GET /messages.csv": nil, "GET /message/{id}": nil, "GET /audit": nil, "GET /clients": nil, "/": nil,
	"GET /message/{id}/resend": nil, "POST /message/{id}/resend": nil, "GET /act": nil, "GET /done/{node}/{id}": nil,
	"GET /dead-letters": nil, "GET /retained/{action}": nil, "POST /retained/{action}": nil,
	"GET /record/{kind}/{node}/{cursor}": nil, "GET /report": nil, "GET /report.csv": nil,
	"GET /apps": nil, "GET /app/{name}": nil, "GET /app/{name}/suppressions": nil,
	"GET /app/{name}/pause": nil, "POST /app/{name}/pause": nil, "GET /app/{name}/resume": nil, "POST /app/{name}/resume": nil,
	"GET /act/{act}": isNotReroute, "POST /act/{act}": isNotReroute,
	"GET /charts":  func(u *url.URL) bool { return isByApplication(u, "of") && u.Query().Get("last") != api.PeriodLive },
	"GET /senders": func(u *url.URL) bool { return isByApplication(u, "by") },
}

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

// mayRequest reports whether the audience may request u, which matches the route with the given pattern. A role that is
// limited to applications suffices only for the routes in limitedRoutes.
func (s *Server) mayRequest(a audience, pattern string, u *url.URL) bool {
	required := s.routeRoles[pattern]
	if (api.Permissions{Role: a.role}).HasRole(required) {
		return true
	}
	condition, allowsLimited := limitedRoutes[pattern]
	return allowsLimited && api.Permissions{Role: a.limitedRole}.HasRole(required) && (condition == nil || condition(u))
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

// roleNames maps the stored value of a role to the name that users see.
var roleNames = map[string]string{auth.RoleViewer: "viewer", auth.RoleOperator: "operator", auth.RoleAdmin: "admin"}

// describeRole returns a user's permissions in words, such as "viewer; operator of shop".
func describeRole(p api.Permissions) string {
	var parts []string
	if p.Role != "" {
		parts = append(parts, roleNames[p.Role])
	}
	if len(p.Operate) > 0 && !p.HasRole(auth.RoleOperator) {
		parts = append(parts, "operator of "+strings.Join(p.Applications(auth.RoleOperator), ", "))
	}
	if len(p.View) > 0 && !p.HasRole(auth.RoleViewer) {
		parts = append(parts, "viewer of "+strings.Join(api.Permissions{View: p.View}.Applications(auth.RoleViewer), ", "))
	}
	return strings.Join(parts, "; ")
}
