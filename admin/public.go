package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"connectrpc.com/connect"

	"quorumta/admin/api"
	"quorumta/internal/goroutine"
	"quorumta/security/clientlimit"
)

// publicHandler returns the read-only API for mailq, which any local user may call to list and count queued
// mail.
func (s *Server) publicHandler() http.Handler {
	mux := http.NewServeMux()
	serveWith(s, mux, api.ProcQueueList, (*Server).listPublic)
	serveWith(s, mux, api.ProcQueueCount, (*Server).countPublic)
	return mux
}

// listPublic lists queued messages without their private details: Message-ID, subject, client address,
// application and policy actions.
func (s *Server) listPublic(ctx context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	q.Selection = api.Selection{} // a selection could be used to probe the omitted fields
	list, err := s.listMessages(ctx, q)
	*q = api.ListRequest{} // any user could fill the audit log by varying the request
	if err != nil {
		return nil, err
	}
	for i := range list.Messages {
		m := &list.Messages[i]
		m.HeaderID = ""
		m.Subject = ""
		m.Client = ""
		m.Owner = ""
		for j := range m.Recipients {
			m.Recipients[j].PolicyActions = nil
		}
	}
	return list, nil
}

// countPublic counts queued messages. It rejects the filters that could be used to probe private details.
func (s *Server) countPublic(ctx context.Context, q *api.CountRequest) (*api.QueueTotals, error) {
	defer func() { *q = api.CountRequest{} }() // as in listPublic
	if q.If != "" || q.Query != "" || q.App != "" || q.Login != "" {
		return nil, connect.NewError(connect.CodePermissionDenied, errors.New("expressions, queries, applications and logins are not allowed on the public mailq socket; use the admin socket or the admin port"))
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
		Handler: goroutine.RecoverHandler(func() *slog.Logger { return log }, s.publicHandler()), ReadTimeout: 10 * time.Second, IdleTimeout: 10 * time.Second, WriteTimeout: time.Minute,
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
	if err := h.Serve(clientlimit.Listen(l, clientlimit.Options{Name: "queue", MaxTotal: maxPublicConnections, MaxPerClient: maxConnectionsPerUser, Guard: guard})); ctx.Err() == nil {
		return fmt.Errorf("cannot serve the mailq socket: %w", err)
	}
	return nil
}
