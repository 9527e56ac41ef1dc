package api

import (
	"bytes"
	"io"
	"net/http"
)

// Within makes a client of a node in the same process: the handler answers what it asks.
// Answers come as a whole, so that it cannot follow events.
func Within(h http.Handler) *Client {
	return &Client{base: "http://node", http: &http.Client{Transport: within{h}}}
}

// within is an http.RoundTripper without a network.
type within struct{ http.Handler }

// brokenOff is the answer of a handler that has panicked: a server that listens would end the
// connection, and here the process would end with all its mail.
const brokenOff = `{"code":"internal","message":"internal error; see the node's log for details"}`

// RoundTrip implements http.RoundTripper.
func (w within) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	a := answer{header: http.Header{}, status: http.StatusOK}
	func() {
		defer func() {
			if recover() != nil { // whoever guards the handler has logged it
				a = answer{header: http.Header{"Content-Type": {"application/json"}}, status: http.StatusInternalServerError}
				a.body.WriteString(brokenOff)
			}
		}()
		w.ServeHTTP(&a, r)
	}()
	_ = r.Body.Close()
	return &http.Response{
		StatusCode: a.status, Status: http.StatusText(a.status), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: a.header, Body: io.NopCloser(&a.body), ContentLength: int64(a.body.Len()), Request: r,
	}, nil
}

// answer keeps what a handler writes.
type answer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (a *answer) Header() http.Header         { return a.header }
func (a *answer) WriteHeader(status int)      { a.status = status }
func (a *answer) Write(b []byte) (int, error) { return a.body.Write(b) }
