package api

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
)

// Error bodies are part of the API, including those that Connect would word differently or leave without a text.
func TestErrorBodies(t *testing.T) {
	const limit = 100
	failures := map[string]error{
		"plain":    errors.New("it failed"),
		"canceled": fmt.Errorf("stopped: %w", context.Canceled),
		"remote":   connect.NewError(connect.CodeNotFound, "not on n2").WithRemote(),
	}
	unary := LimitBodyTo(limit, UnaryHandler("/a", limit, func(_ context.Context, q *ShowRequest) (*Result, error) {
		return nil, failures[string(q.ID)]
	}))
	stream := StreamHandler("/a", limit, func(_ context.Context, q *ShowRequest, _ func(*Result) error) error {
		return failures[string(q.ID)]
	})
	var compressed strings.Builder
	z := gzip.NewWriter(&compressed)
	if _, err := io.WriteString(z, strings.Repeat(" ", limit+1)); errors.Join(err, z.Close()) != nil {
		t.Fatal("cannot compress the request")
	}
	const unknownSize = `"resource_exhausted","message":"message is larger than configured max 100 - unable to determine message size: `
	for _, c := range []struct {
		handler                       http.Handler
		subtype, encoding, body, want string
	}{
		{unary, "json", "", `{"id":"remote"}`, `"not_found","message":"not on n2"`},
		{unary, "json", "", `{"x":1}`, `"invalid_argument","message":"` + unknownFieldPrefix + `\"x\""`},
		{unary, "json", "", strings.Repeat(" ", limit+1), `"resource_exhausted","message":"message size 101 is larger than configured max 100"`},
		{unary, "json", "", strings.Repeat(" ", limit+2), unknownSize + `http: request body too large"`},
		{unary, "json", "gzip", compressed.String(), unknownSize + `the decompressed request exceeds the size limit"`},
		{unary, "json", "gzip", "this is not gzip", `"invalid_argument","message":"get decompressor: gzip: invalid header"`},
		{unary, "proto", "", "{}", `"invalid_argument","message":"unmarshal message: *api.ShowRequest doesn't implement proto.Message"`},
		{stream, "connect+json", "", "\x00\x00\x00\x00\x0e" + `{"id":"plain"}`, `"unknown","message":"it failed"`},
		{stream, "connect+json", "", "\x00\x00\x00\x00\x11" + `{"id":"canceled"}`, `"canceled","message":"stopped: context canceled"`},
		{stream, "connect+json", "", "\x00\x00\x00\x00\x0a{}", `"internal","message":"protocol error: promised 10 bytes in enveloped message, got 2 bytes: unexpected EOF"`},
	} {
		r := httptest.NewRequest(http.MethodPost, "/a", strings.NewReader(c.body))
		r.Header.Set("Content-Type", "application/"+c.subtype)
		r.Header.Set("Content-Encoding", c.encoding)
		w := httptest.NewRecorder()
		c.handler.ServeHTTP(w, r)
		if want := `{"code":` + c.want + "}"; !strings.Contains(w.Body.String(), want) {
			t.Errorf("response to %q = %q, want %s", c.body, w.Body, want)
		}
	}
}
