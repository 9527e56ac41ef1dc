package admin

import (
	"context"
	"net/http"
	"reflect"
	"strings"

	"connectrpc.com/connect"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster/control"
)

// procedure is a declared procedure.
type procedure struct {
	name string
	classification
	request reflect.Type
	// handler serves callers who have the role for the whole cluster, and limited those who have it for some
	// applications. limited may be nil.
	handler, limitedHandler func(*Server) http.Handler
}

// unaryFunc and streamFunc are the methods of Server that implement procedures.
type (
	unaryFunc[Q, A any]  = func(*Server, context.Context, *Q) (*A, error)
	streamFunc[Q, A any] = func(*Server, context.Context, *connect.Request[Q], *connect.ServerStream[A]) error
)

// unaryProcedure declares a procedure with one response.
func unaryProcedure[Q, A any](name api.Procedure[Q, A], c classification, f, limited unaryFunc[Q, A]) *procedure {
	p := &procedure{name: string(name), classification: c, request: reflect.TypeFor[Q]()}
	p.handler = func(s *Server) http.Handler { return unaryHandler(s, p, f) }
	if limited != nil {
		p.limitedHandler = func(s *Server) http.Handler { return unaryHandler(s, p, limited) }
	}
	return p
}

// streamProcedure declares a procedure that streams its response.
func streamProcedure[Q, A any](name api.Stream[Q, A], c classification, f, limited streamFunc[Q, A]) *procedure {
	p := &procedure{name: string(name), classification: c, request: reflect.TypeFor[Q]()}
	p.handler = func(s *Server) http.Handler { return streamHandler(s, p, f) }
	if limited != nil {
		p.limitedHandler = func(s *Server) http.Handler { return streamHandler(s, p, limited) }
	}
	return p
}

// procedureAt returns the procedure for a request path or a name. For an unknown one, it returns a placeholder that
// requires the admin role and does not repeat the path, which the caller chooses.
func procedureAt(path string) *procedure {
	name := strings.TrimPrefix(path, "/v1/")
	for _, p := range procedures {
		if p.name == name {
			return p
		}
	}
	return &procedure{name: "an admin request", classification: classification{role: control.RoleAdmin}}
}

// path returns the request path of p.
func (p *procedure) path() string { return "/v1/" + p.name }

// Handler returns a handler for all procedures under /v1/. It does not check roles.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	for _, p := range procedures {
		mux.Handle(p.path(), p.handler(s))
	}
	return mux
}

// limitedHandler returns a handler for callers who are limited to some applications. The context of each request
// must have the caller's scope.
func (s *Server) limitedHandler() http.Handler {
	mux := http.NewServeMux()
	for _, p := range procedures {
		if p.limitedHandler != nil {
			mux.Handle(p.path(), p.limitedHandler(s))
		}
	}
	return mux
}

// serveWith registers f on mux in place of the handler of a declared procedure.
func serveWith[Q, A any](s *Server, mux *http.ServeMux, name api.Procedure[Q, A], f unaryFunc[Q, A]) {
	p := procedureAt(string(name))
	mux.Handle(p.path(), unaryHandler(s, p, f))
}

// unaryHandler serves p with f. Calls are audited before the response is sent, and errors get a Connect code.
func unaryHandler[Q, A any](s *Server, p *procedure, f unaryFunc[Q, A]) http.Handler {
	return connect.NewUnaryHandler(p.path(),
		func(ctx context.Context, q *connect.Request[Q]) (*connect.Response[A], error) {
			a, err := f(s, ctx, q.Msg)
			if done, ok := any(a).(*api.Result); ok && err == nil {
				s.warnOfUnknownNames(ctx, q.Msg, done)
			}
			s.auditRequest(ctx, p, q.Msg, a, err)
			if err != nil {
				return nil, errorResponse(err, p.changesState(q.Msg), a)
			}
			return connect.NewResponse(a), nil
		}, api.ServerOptions()...)
}

// streamHandler serves p with f. Calls are audited before anything is sent. Except for
// reads, they are audited again if they fail.
func streamHandler[Q, A any](s *Server, p *procedure, f streamFunc[Q, A]) http.Handler {
	isRead := p.class == audit.Read
	var h http.Handler = connect.NewServerStreamHandler(p.path(),
		func(ctx context.Context, q *connect.Request[Q], out *connect.ServerStream[A]) error {
			s.auditRequest(ctx, p, q.Msg, nil, nil)
			err := f(s, ctx, q, out)
			if err != nil && !isRead {
				s.auditRequest(ctx, p, q.Msg, nil, err)
			}
			return err
		}, api.ServerOptions()...)
	if isRead { // a history has many small messages
		h = batchFlushes(h)
	}
	return h
}
