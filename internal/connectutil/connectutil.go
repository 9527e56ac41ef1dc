// Package connectutil adapts Connect to servers that have no generated code.
package connectutil

import (
	"maps"
	"net/http"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
)

// NewHandler returns the handler of a single procedure. It omits the catch-all route that Connect registers next to
// it, so that the caller's router still answers requests for unknown procedures.
func NewHandler(spec connect.Spec, serve connect.ServerFunc, options ...connecthttp.Option) http.Handler {
	server := connect.NewServer()
	server.Register(connect.Method{Spec: spec, Handler: serve})
	mounted := routes{}
	connecthttp.Mount(mounted, server, options...)
	return mounted[spec.Procedure]
}

// routes collects handlers by path.
type routes map[string]http.Handler

// Handle implements connecthttp.ServeMux.
func (r routes) Handle(path string, h http.Handler) { r[path] = h }

// HTTPHeader returns the entries of h as an http.Header.
func HTTPHeader(h *connect.Header) http.Header { return maps.Collect(h.All()) }
