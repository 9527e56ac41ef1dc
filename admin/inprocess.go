package admin

import (
	"context"
	"net/http"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

// callerKey is the context key of an in-process caller.
type callerKey struct{}

// Backlog returns the recipient domains that have the most queued mail.
func (s *Destinations) Backlog(ctx context.Context) (*api.Backlog, error) {
	return s.backlog(ctx, &api.BacklogRequest{Limit: maxPageLimit})
}

// createWebLink returns a link that logs the caller in to the web UI as an admin. The procedure itself requires
// that role.
func (s *Server) createWebLink(ctx context.Context, _ *struct{}) (*api.WebLink, error) {
	if s.webLink == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition,
			"the web UI is not enabled on this node; add web: {listen: 127.0.0.1:8025, tls: off} to its configuration and restart it")
	}
	return &api.WebLink{URL: s.webLink(actorName(ctx, ""), string(control.RoleAdmin))}, nil
}

// ClientFor returns an in-process client for a user who authenticated elsewhere, such as in the web UI. Its requests
// are authorized, logged and audited like any others. It cannot follow events.
func (s *Server) ClientFor(name string, p api.Permissions) *api.Client {
	return api.NewInProcessClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.inProcess.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller{name, p})))
	}))
}
