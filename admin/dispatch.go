package admin

import (
	"context"
	"net/http"
	"reflect"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster/control"
)

// procedure is a declared procedure.
type procedure struct {
	name string
	classification
	request, response reflect.Type
	// handler serves callers who have the role for the whole cluster, and limited those who have it for some
	// applications. limited may be nil.
	handler, limitedHandler func(*Server) http.Handler
	// addOutcome adds a response to the audit record. It is nil unless recordedProcedure has declared the procedure.
	addOutcome func(a *audit.Record, response any)
}

// unaryFunc and streamFunc are the methods of a service S that implement procedures.
type (
	unaryFunc[S, Q, A any]  = func(S, context.Context, *Q) (*A, error)
	streamFunc[S, Q, A any] = func(S, context.Context, *Q, func(*A) error) error
)

// unaryProcedure declares a procedure with one response.
func unaryProcedure[S service[S], Q, A any](name api.Procedure[Q, A], c classification, f, limited unaryFunc[S, Q, A]) *procedure {
	p := &procedure{name: string(name), classification: c, request: reflect.TypeFor[Q](), response: reflect.TypeFor[A]()}
	p.handler = func(s *Server) http.Handler { return unaryHandler(s, p, f) }
	if limited != nil {
		p.limitedHandler = func(s *Server) http.Handler { return unaryHandler(s, p, limited) }
	}
	return p
}

// recordedProcedure is like unaryProcedure, and adds the outcome in the response to the audit record. Every change is
// declared with it.
func recordedProcedure[S service[S], Q, A any](name api.Procedure[Q, A], c classification, add outcomeFunc[A], f, limited unaryFunc[S, Q, A]) *procedure {
	p := unaryProcedure(name, c, f, limited)
	p.addOutcome = func(a *audit.Record, response any) { add(a, response.(*A)) }
	return p
}

// streamProcedure declares a procedure that streams its response.
func streamProcedure[S service[S], Q, A any](name api.Stream[Q, A], c classification, f, limited streamFunc[S, Q, A]) *procedure {
	p := &procedure{name: string(name), classification: c, request: reflect.TypeFor[Q](), response: reflect.TypeFor[A]()}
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
	return &procedure{name: "an admin request", role: control.RoleAdmin}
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
func serveWith[S service[S], Q, A any](s *Server, mux *http.ServeMux, name api.Procedure[Q, A], f unaryFunc[S, Q, A]) {
	p := procedureAt(string(name))
	mux.Handle(p.path(), unaryHandler(s, p, f))
}

// unaryHandler serves p with f. Calls are audited before the response is sent, and errors get a Connect code.
func unaryHandler[S service[S], Q, A any](s *Server, p *procedure, f unaryFunc[S, Q, A]) http.Handler {
	receiver := serviceOf[S](s)
	return api.UnaryHandler(p.path(), api.MaxRequestBytes, func(ctx context.Context, q *Q) (*A, error) {
		a, err := f(receiver, ctx, q)
		if done, ok := any(a).(*api.Result); ok && err == nil {
			s.messages.warnOfUnknownNames(ctx, q, done)
		}
		s.Auditor.auditRequest(ctx, p, q, a, err)
		if err != nil {
			return nil, prepareErrorResponse(ctx, err, p.changesState(q), a)
		}
		return a, nil
	})
}

// streamHandler serves p with f. Calls are audited before anything is sent. Except for
// reads, they are audited again if they fail.
func streamHandler[S service[S], Q, A any](s *Server, p *procedure, f streamFunc[S, Q, A]) http.Handler {
	receiver := serviceOf[S](s)
	isRead := p.class == audit.Read
	h := api.StreamHandler(p.path(), api.MaxRequestBytes, func(ctx context.Context, q *Q, send func(*A) error) error {
		s.Auditor.auditRequest(ctx, p, q, nil, nil)
		err := f(receiver, ctx, q, send)
		if err != nil && !isRead {
			s.Auditor.auditRequest(ctx, p, q, nil, err)
		}
		return err
	})
	if isRead { // a history has many small messages
		h = batchFlushes(h)
	}
	return h
}
