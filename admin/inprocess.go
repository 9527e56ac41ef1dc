package admin

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"

	"connectrpc.com/connect"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

// callerKey is the context key of an in-process caller.
type callerKey struct{}

// SetLogger sets the logger for requests that are made before Serve, or without it.
func (s *Server) SetLogger(log *slog.Logger) { s.log = log }

// SetLinkMaker sets the function that creates a web UI login link for a user and role. Call it before Serve.
func (s *Server) SetLinkMaker(link func(name, role string) string) { s.ui.link = link }

// SetProblems sets the function that adds the problems to the cluster status. Call it before Serve.
func (s *Server) SetProblems(fill func(*api.Status)) { s.ui.alerts = fill }

// Backlog returns the recipient domains that have the most queued mail.
func (s *Server) Backlog(ctx context.Context) (*api.Backlog, error) {
	return s.backlog(ctx, &api.BacklogRequest{Limit: maxPageLimit})
}

// SetSiteCollector sets the function that returns every node's LocalSites, by node name. Call it before Serve.
func (s *Server) SetSiteCollector(collect func(ctx context.Context, name string) map[string]*api.Sites) {
	s.ui.sites = collect
}

// uiHooks connects the server to the web UI and the alert watcher. Its functions may be nil.
type uiHooks struct {
	link   func(name, role string) string
	alerts func(*api.Status)
	sites  func(ctx context.Context, name string) map[string]*api.Sites
	users  func(ctx context.Context, name string) WebUser
	// applications is also used by the commands.
	applications Applications
	// handler serves the clients returned by ClientFor. It is built once, because the web UI calls ClientFor for every page.
	once    sync.Once
	handler http.Handler
}

// createWebLink returns a link that logs the caller in to the web UI as an admin. The procedure itself requires
// that role.
func (s *Server) createWebLink(ctx context.Context, _ *struct{}) (*api.WebLink, error) {
	if s.ui.link == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("the web UI is not enabled on this node; add web: {listen: 127.0.0.1:8025, tls: off} to its configuration and restart it"))
	}
	return &api.WebLink{URL: s.ui.link(actorName(ctx, ""), string(control.RoleAdmin))}, nil
}

// ClientFor returns an in-process client for a user who authenticated elsewhere, such as in the web UI. Its requests
// are authorized, logged and audited like any others. It cannot follow events. Call SetLogger first.
func (s *Server) ClientFor(name string, p api.Permissions) *api.Client {
	s.ui.once.Do(func() { s.ui.handler = s.authorize(s.Handler(), nil) })
	return api.NewInProcessClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.ui.handler.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller{name, p})))
	}))
}
