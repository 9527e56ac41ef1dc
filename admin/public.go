package admin

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/internal/goroutine"
	"quorumta/security/clientlimit"
)

// publicHandler returns the read-only API for mailq, which any local user may call to list and count queued
// mail.
func (s *Server) publicHandler() http.Handler {
	mux := http.NewServeMux()
	serveWith(s, mux, api.Procedure[api.ListRequest, publicList](api.ProcQueueList), (*messageReader).listPublic)
	serveWith(s, mux, api.ProcQueueCount, (*messageReader).countPublic)
	return mux
}

// listPublic lists queued messages with only the fields of publicList.
func (s *messageReader) listPublic(ctx context.Context, q *api.ListRequest) (*publicList, error) {
	q.Selection = api.Selection{} // a selection could be used to probe the omitted fields
	q.WithDrops = false
	list, err := s.listMessages(ctx, q)
	*q = api.ListRequest{} // any user could fill the audit log by varying the request
	if err != nil {
		return nil, err
	}
	return toPublicList(list)
}

// countPublic counts queued messages. It rejects the filters and groupings that would reveal private details.
func (s *messageReader) countPublic(ctx context.Context, q *api.CountRequest) (*api.QueueTotals, error) {
	defer func() { *q = api.CountRequest{} }() // as in listPublic
	q.WithDrops = false
	allowed := api.Selection{
		Zone: q.Zone, State: q.State, Domain: q.Domain, Sender: q.Sender, OlderThan: q.OlderThan, Restored: q.Restored, EncryptionKey: q.EncryptionKey,
	}
	if q.Selection != allowed || q.GroupBy == "application" { // an application may be named after its client or login
		return nil, connect.NewError(connect.CodePermissionDenied, "expressions, queries, applications and logins are not allowed on the public mailq socket; use the admin socket or the admin port")
	}
	return s.countMessages(ctx, q)
}

// The connection limits of the public socket, in total and per user.
const (
	maxPublicConnections  = 200
	maxConnectionsPerUser = 20
)

// ServePublic serves the mailq API on a socket that every local user can open, until ctx is done. It calls listening
// once the socket is open.
func (s *Server) ServePublic(ctx context.Context, path string, guard clientlimit.Guard, listening func()) error {
	log := guard.Log
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("cannot create the directory for the mailq socket: %w", err)
	}
	if err := ClearSocket(path, "mailq socket"); err != nil {
		return err
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return fmt.Errorf("cannot listen on the mailq socket: %w", err)
	}
	h := &http.Server{
		Handler:     goroutine.RecoverHandler(func() *slog.Logger { return log }, s.publicHandler()),
		ReadTimeout: 10 * time.Second, IdleTimeout: 10 * time.Second, WriteTimeout: time.Minute,
		ErrorLog:    slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: withPeer,
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	defer context.AfterFunc(ctx, func() { _ = h.Close() })()
	if err := os.Chmod(path, 0o666); err != nil {
		_ = l.Close()
		return fmt.Errorf("cannot make the mailq socket accessible to all users: %w", err)
	}
	listening()
	if err := h.Serve(clientlimit.Listen(l, clientlimit.Options{
		Name: "queue", MaxTotal: maxPublicConnections, MaxPerClient: maxConnectionsPerUser, Guard: guard,
	})); ctx.Err() == nil {
		return fmt.Errorf("cannot serve the mailq socket: %w", err)
	}
	return nil
}
