package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"connectrpc.com/connect/v2"

	"quorumta/internal/connectutil"
)

// UnaryHandler returns a handler that calls f with a JSON request of at most limit bytes.
func UnaryHandler[Q, A any](path string, limit int64, f func(context.Context, *Q) (*A, error)) http.Handler {
	h := newHandler(connect.Spec{Procedure: path}, limit, func(ctx context.Context, q *Q, stream connect.ServerStream) error {
		a, err := f(ctx, q)
		if err != nil {
			return err
		}
		return stream.Send(a)
	})
	return limitUnaryBody(limit, h)
}

// StreamHandler is like UnaryHandler for a procedure that calls send with any number of responses.
func StreamHandler[Q, A any](path string, limit int64, f func(ctx context.Context, q *Q, send func(*A) error) error) http.Handler {
	spec := connect.Spec{Procedure: path, StreamType: connect.StreamTypeServer}
	return newHandler(spec, limit, func(ctx context.Context, q *Q, stream connect.ServerStream) error {
		return f(ctx, q, func(a *A) error { return stream.Send(a) })
	})
}

// newHandler returns a handler that decodes one request and passes it to serve.
func newHandler[Q any](spec connect.Spec, limit int64, serve func(context.Context, *Q, connect.ServerStream) error) http.Handler {
	return connectutil.NewHandler(spec, func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
		q := new(Q)
		if err := stream.Receive(q); err != nil {
			return explainTruncation(err)
		}
		return exposeError(serve(ctx, q, stream))
	}, serverOptions(limit)...)
}

// explainTruncation adds the cause to Connect's error for a stream that ends within a message, which omits it.
func explainTruncation(err error) error {
	coded, ok := errors.AsType[*connect.Error](err)
	if !ok || coded.Unwrap() != io.ErrUnexpectedEOF || strings.HasSuffix(coded.Message(), io.ErrUnexpectedEOF.Error()) {
		return err
	}
	return NewError(coded.Code(), fmt.Errorf("%s: %w", coded.Message(), io.ErrUnexpectedEOF))
}

// exposeError returns the error that the client gets for err, which may be nil. Connect would drop the text of an error
// that has no code or that came from another node.
func exposeError(err error) error {
	if coded, ok := errors.AsType[*connect.Error](err); ok {
		return connect.NewError(coded.Code(), coded.Message())
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return NewError(connect.CodeCanceled, err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return NewError(connect.CodeDeadlineExceeded, err)
	}
	return NewError(connect.CodeUnknown, err)
}

// NewError returns an error that wraps err, and that a client receives with the given code and err's text.
func NewError(code connect.Code, err error) *connect.Error {
	return connect.NewError(code, err.Error()).WithCause(err)
}

// SetResponseHeader sets a header of the response to the request that is being served in ctx, if any.
func SetResponseHeader(ctx context.Context, name, value string) {
	if call, ok := connect.CallInfoForServerContext(ctx); ok {
		call.ResponseHeader().Set(name, value)
	}
}
