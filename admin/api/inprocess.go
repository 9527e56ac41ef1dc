package api

import (
	"bytes"
	"context"
	"io"
	"net/http"
)

// NewInProcessClient returns a client that calls h in the same process. Responses are buffered, so it cannot follow
// events.
func NewInProcessClient(h http.Handler) *Client {
	return &Client{baseURL: "http://node", local: true, http: &http.Client{Transport: handlerTransport{h}}}
}

// unauditedKey is the context key that WithoutAudit sets.
type unauditedKey struct{}

// WithoutAudit returns a context whose reads through an in-process client are not audited. It is for reads that
// no administrator has asked for or that are recorded otherwise, and has no effect on a remote node.
func WithoutAudit(ctx context.Context) context.Context {
	return context.WithValue(ctx, unauditedKey{}, true)
}

// IsUnaudited reports whether ctx comes from WithoutAudit.
func IsUnaudited(ctx context.Context) bool { return ctx.Value(unauditedKey{}) != nil }

// handlerTransport is an http.RoundTripper that calls a handler directly.
type handlerTransport struct{ http.Handler }

// panicResponse is the response if the handler panics. A real server would close the connection, but here an
// unrecovered panic would crash the node.
const panicResponse = `{"code":"internal","message":"internal error; see the node's log for details"}`

// RoundTrip implements http.RoundTripper.
func (t handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	a := responseBuffer{header: http.Header{}, status: http.StatusOK}
	func() {
		defer func() {
			if recover() != nil { // the handler's own wrapper has logged the panic
				a = responseBuffer{header: http.Header{"Content-Type": {"application/json"}}, status: http.StatusInternalServerError}
				a.body.WriteString(panicResponse)
			}
		}()
		t.ServeHTTP(&a, r)
	}()
	_ = r.Body.Close()
	return &http.Response{
		StatusCode: a.status, Status: http.StatusText(a.status), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: a.header, Body: io.NopCloser(&a.body), ContentLength: int64(a.body.Len()), Request: r,
	}, nil
}

// responseBuffer is a ResponseWriter that records the response.
type responseBuffer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (rb *responseBuffer) Header() http.Header         { return rb.header }
func (rb *responseBuffer) WriteHeader(status int)      { rb.status = status }
func (rb *responseBuffer) Write(b []byte) (int, error) { return rb.body.Write(b) }
