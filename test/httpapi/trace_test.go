package httpapi

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// traceReceiver is an OTLP/gRPC receiver that keeps all spans.
type traceReceiver struct {
	collector.UnimplementedTraceServiceServer
	mu    sync.Mutex
	spans []*otlp.Span
}

// Export implements collector.TraceServiceServer.
func (r *traceReceiver) Export(_ context.Context, q *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, resource := range q.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			r.spans = append(r.spans, scope.GetSpans()...)
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

// named returns the first span with the given name, or nil.
func (r *traceReceiver) named(name string) *otlp.Span {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.spans, func(s *otlp.Span) bool { return s.GetName() == name }); i >= 0 {
		return r.spans[i]
	}
	return nil
}

// parent returns the parent of the first span with the given name, or nil. Names alone do not identify it,
// because a job that is requeued has more than one delivery.attempt.
func (r *traceReceiver) parent(name string) *otlp.Span {
	child := r.named(name)
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.spans, func(s *otlp.Span) bool { return bytes.Equal(s.GetSpanId(), child.GetParentSpanId()) }); i >= 0 {
		return r.spans[i]
	}
	return nil
}

// run serves OTLP until the test ends, and returns the endpoint.
func (r *traceReceiver) run(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	collector.RegisterTraceServiceServer(s, r)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return "http://" + l.Addr().String()
}

// fetch makes an HTTP request and returns the body of its 200 response. header lists names and values.
func fetch(t *testing.T, method, url, body string, header ...string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for field := range slices.Chunk(header, 2) {
		r.Header.Set(field[0], field[1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s = %s %s, %v; want 200", method, url, response.Status, text, err)
	}
	return string(text)
}

// The trace of an API call reaches the receiver, the next hop and the exemplars, with its tracestate.
func TestTraceOfAnAPICallEndToEnd(t *testing.T) {
	testenv.SkipIfShort(t, "starts nodes")
	const traceID, callerID, state = "5b8aa5a2d2c872e8321cf37308d69df2", "051581bf3cb55c13", "shop=a:1,vendor=b"
	receiver, hop, keys, address := &traceReceiver{}, &mailbox{}, filepath.Join(t.TempDir(), "keys"), ""
	key, err := exec.CommandContext(t.Context(), binary, "api", "key", "shop", "--add", keys).Output()
	if err != nil {
		t.Fatal(err)
	}
	c, err := harness.NewCluster(t.Context(), harness.ClusterOptions{
		Binary: binary, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: 1, Smarthost: hop.run(t),
		Env: []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + receiver.run(t), "OTEL_METRICS_EXPORTER=none", "OTEL_PROPAGATORS=tracecontext,b3"},
		Edit: func(_ string, config []byte) []byte {
			address = harness.SpareAddress(config)
			config = regexp.MustCompile(`hosts: \[[^\]]*\]`).ReplaceAll(config, []byte("$0, trace: true"))
			return fmt.Appendf(config, "api: {listen: %q, tls: off, keys: %s}\n", address, keys)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	fetch(t, "POST", "http://"+address+"/v1/MessageSend", `{"from": "a@shop.example", "to": ["b@else.example"], "subject": "x", "text": "x"}`,
		"Content-Type", "application/json", "Authorization", "Bearer "+strings.TrimSpace(string(key)),
		"traceparent", "00-"+traceID+"-"+callerID+"-01", "tracestate", state)
	for child, parent := range map[string]string{
		"smtp.transaction": "api.MessageSend", "policy.rcpt": "smtp.transaction", "queue.submit": "smtp.transaction", "raft.commit": "queue.submit",
		"queue.wait": "smtp.transaction", "delivery.route": "smtp.transaction", "delivery.attempt": "smtp.transaction",
		"smtp.dot": "smtp.data", "smtp.data": "delivery.attempt", "queue.resolve": "delivery.attempt",
	} {
		waitFor(t, child+" and "+parent+" are exported", func() bool { return receiver.parent(child) != nil })
		s := receiver.named(child)
		if hex.EncodeToString(s.GetTraceId()) != traceID || s.GetTraceState() != state || receiver.parent(child).GetName() != parent {
			t.Errorf("%s = %v, want a child of %s with the caller's trace ID and tracestate", child, s, parent)
		}
	}
	if got := hex.EncodeToString(receiver.named("api.MessageSend").GetParentSpanId()); got != callerID {
		t.Errorf("the parent of the API span is %s, want %s", got, callerID)
	}
	attempt := fmt.Sprintf("%s-%x-", traceID, receiver.parent("smtp.data").GetSpanId())
	if want := "b3: " + attempt + "1\r\ntraceparent: 00-" + attempt + "01\r\ntracestate: " + state + "\r\n"; hop.countOccurrences(want) != 1 {
		t.Errorf("the next hop got %+v, want the fields %q", hop.server.Messages(), want)
	}
	for _, name := range []string{"smtp_transaction_duration", "queue_submit_duration", "raft_commit", "delivery_attempt_duration"} {
		exemplar := regexp.MustCompile(`quorumta_` + name + `\w*_bucket.* # \{.*trace_id="` + traceID)
		waitFor(t, name+" has an exemplar", func() bool {
			return exemplar.MatchString(fetch(t, "GET", "http://"+c.Nodes[0].Metrics+"/metrics", "", "Accept", "application/openmetrics-text;version=1.0.0"))
		})
	}
}
