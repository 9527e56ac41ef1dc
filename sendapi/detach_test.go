package sendapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
)

// A large request takes the memory of its text and of its decoded values, once each.
func TestLargeRequestIsReadOnce(t *testing.T) {
	want := Send{Key: "k", Subject: `a\"b\\`, Attachments: []Attachment{{Data: bytes.Repeat([]byte{0xff, 1, 2}, 2<<20)}}}
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	post := httptest.NewRequest(http.MethodPost, sendPath, bytes.NewReader(text))
	post.Header.Set("Content-Type", "application/json; charset=utf-8")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var r request[Send]
	r.readDetached(detachBody(post))
	_, err = r.q.contentHash()
	runtime.ReadMemStats(&after)
	if err != nil || r.err != nil || r.q.Subject != want.Subject || len(r.q.Attachments) != 1 ||
		!bytes.Equal(r.q.Attachments[0].Data, want.Attachments[0].Data) {
		t.Fatalf("the request has changed: %v, %v", r.err, err)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 3*uint64(len(text)) {
		t.Errorf("a request of %d bytes has allocated %d", len(text), allocated)
	}
}

// Connect must still read the requests that it has to unwrap.
func TestEncodedRequestsStayWithConnect(t *testing.T) {
	for _, header := range []http.Header{
		{"Content-Type": {"application/json"}, "Content-Encoding": {"gzip"}},
		{"Content-Type": {"application/grpc+json"}},
	} {
		post := httptest.NewRequest(http.MethodPost, sendPath, bytes.NewReader(make([]byte, 2*smallRequestBytes)))
		post.Header = header
		detached := detachBody(post)
		if left, _ := io.ReadAll(post.Body); detached != nil || len(left) != 2*smallRequestBytes {
			t.Errorf("the body was detached from a request with %v", header)
		}
	}
}
