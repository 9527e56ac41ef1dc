package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// endless is a very long request body that counts the bytes read.
type endless struct{ octets int }

func (e *endless) Read(b []byte) (int, error) {
	e.octets += len(b)
	if e.octets > 100*MaxRequestBytes {
		return 0, io.EOF
	}
	return len(bytes.Map(func(rune) rune { return 'a' }, b)), nil
}

// An oversized request is rejected as soon as it exceeds the limit, even if it is compressed.
func TestLongRequestsAreNotRead(t *testing.T) {
	h := LimitBody(UnaryHandler("/a", MaxRequestBytes, func(context.Context, *SearchRequest) (*Result, error) {
		return &Result{}, nil
	}))
	query := func(body io.Reader, packed bool) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, "/a", body)
		r.Header.Set("Content-Type", "application/json")
		if packed {
			r.Header.Set("Content-Encoding", "gzip")
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	e := &endless{}
	if w := query(e, false); w.Code != http.StatusTooManyRequests || e.octets > 2*MaxRequestBytes {
		t.Errorf("oversized request: read %d bytes and got %d %s, want 429 soon after the limit", e.octets, w.Code, w.Body)
	}
	pack := func(text string) *bytes.Buffer {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		if _, err := io.WriteString(z, text); err != nil || z.Close() != nil {
			t.Fatal(err)
		}
		return &b
	}
	if w := query(pack("{}"), true); w.Code != http.StatusOK {
		t.Errorf("compressed request: got %d %s, want 200", w.Code, w.Body)
	}
	if w := query(pack(strings.Repeat(" ", 20*MaxRequestBytes)), true); w.Code != http.StatusTooManyRequests ||
		!strings.Contains(w.Body.String(), errTooLong.Error()) {
		t.Errorf("oversized compressed request: got %d %s, want 429 with errTooLong", w.Code, w.Body)
	}
}
