package rpc

import (
	"context"
	"fmt"
)

// Handler serves an encoded request. from is the authenticated name of the calling node.
type Handler = func(ctx context.Context, from string, request []byte) ([]byte, error)

// Registry dispatches incoming calls to their handlers, as cluster.Node does.
type Registry interface {
	HandleRPC(method string, h Handler)
}

// RegistryFor returns a Registry for a node of which only the Handle method is known, whose parameter is a wire.Handler.
func RegistryFor[H ~Handler](node interface{ Handle(string, H) }) Registry {
	return registryFunc(func(method string, h Handler) { node.Handle(method, h) })
}

type registryFunc func(method string, h Handler)

// HandleRPC implements Registry.
func (f registryFunc) HandleRPC(method string, h Handler) { f(method, h) }

// Handlers is a Registry that collects the handlers of a component that has no access to the node.
type Handlers map[string]Handler

// HandleRPC implements Registry.
func (hs Handlers) HandleRPC(method string, h Handler) { hs[method] = h }

// Register adds collected handlers to r.
func Register(r Registry, collected ...Handlers) {
	for _, handlers := range collected {
		for method, h := range handlers {
			r.HandleRPC(method, h)
		}
	}
}

// Handle registers serve as the method's handler.
func (m Method[Request, Response]) Handle(r Registry, serve func(context.Context, Request) (Response, error)) {
	r.HandleRPC(string(m), NewHandler(serve))
}

// NewHandler returns a Handler that decodes the request, calls serve and encodes its response.
func NewHandler[Request, Response any](serve func(context.Context, Request) (Response, error)) Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		var request Request
		if err := decodeRequest(body, &request); err != nil {
			return nil, fmt.Errorf("cannot decode the request from node %s: %w", from, err)
		}
		response, err := serve(context.WithValue(ctx, callerKey{}, from), request)
		if err != nil {
			return nil, err
		}
		return encodeResponse(response)
	}
}

type callerKey struct{}

// Caller returns the authenticated name of the node whose call is being served in ctx, or "" outside a handler.
func Caller(ctx context.Context) string {
	name, _ := ctx.Value(callerKey{}).(string)
	return name
}
