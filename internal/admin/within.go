package admin

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"

	"connectrpc.com/connect"

	"quorumta/cluster"
	"quorumta/internal/admin/api"
)

// callerKey is the context key of who asks from within this process.
type callerKey struct{}

// Logs has acts logged that are asked for before Serve, or without it.
func (s *Server) Logs(log *slog.Logger) { s.log = log }

// Views lets the server print links into the view; link makes one for somebody with a role. It
// is called before Serve.
func (s *Server) Views(link func(name, role string) string) { s.people.link = link }

// Alarms has the status tell alarms. It is called before Serve.
func (s *Server) Alarms(all func() []api.Alarm) { s.people.alarms = all }

// people is what the server tells people beside mail and shards; nil where it does not.
type people struct {
	link   func(name, role string) string
	alarms func() []api.Alarm
	// within is what As asks: made once, as the view does so for each page.
	made   sync.Once
	within http.Handler
}

// viewLink lets the caller into the view, with all that it may do here: it takes the highest
// role to ask.
func (s *Server) viewLink(ctx context.Context, _ *struct{}) (*api.ViewLink, error) {
	if s.people.link == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("the web UI is not enabled on this node; add web: {listen: 127.0.0.1:8025, tls: off} to its configuration and restart it"))
	}
	return &api.ViewLink{URL: s.people.link(attributed(ctx, ""), string(cluster.Administer))}, nil
}

// As is a client in this process, for who came in by a port that is not the admin API's:
// what it asks is allowed, logged and put on record as if it came by that. It takes Logs
// before. It cannot follow events.
func (s *Server) As(name string, role cluster.Role) *api.Client {
	s.people.made.Do(func() { s.people.within = s.guarded(s.Handler(), nil) })
	return api.Within(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.people.within.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller{name, role})))
	}))
}
