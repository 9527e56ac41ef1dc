package e2e

import (
	"context"
	"net/http/httptest"
	"regexp"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// startTracingRelay runs a single node that passes trace context to its next hop and exports spans to
// collector.
func startTracingRelay(t *testing.T, next, collector string) *harness.Cluster {
	t.Helper()
	return startCluster(t, harness.ClusterOptions{
		Nodes: 1, Smarthost: next,
		Edit: func(_ string, config []byte) []byte { return hosts.ReplaceAll(config, []byte("$0, trace: true")) },
		Env: []string{
			"OTEL_EXPORTER_OTLP_ENDPOINT=" + collector, "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf", "OTEL_METRICS_EXPORTER=none",
		},
	})
}

var traceparent = regexp.MustCompile(`(?m)^traceparent: 00-([0-9a-f]{32})-([0-9a-f]{16})-01\r?$`)

// The trace context is passed to the next hop, whose spans join the same trace.
func TestOneTraceOverTwoRelays(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(&spans{})
	t.Cleanup(server.Close)
	var last smtptest.NextHop
	second := startTracingRelay(t, last.Start(t), server.URL)
	first := startTracingRelay(t, second.Nodes[0].SMTP, server.URL)
	if err := testSubmit(first.Nodes[0].SMTP, "a@client.example", "b@last.example", "Subject: two hops\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the message", func(context.Context) bool { return len(last.Messages()) == 1 })
	content := last.Messages()[0].Content
	reported := traceparent.FindAllStringSubmatch(content, -1)
	if len(reported) != 2 || reported[0][1] != reported[1][1] || reported[0][2] == reported[1][2] {
		t.Fatalf("two spans of one trace are expected:\n%s", content)
	}
	trace := reported[0][1]
	for _, c := range []*harness.Cluster{first, second} {
		if got := acceptedTrace(t.Context(), t, c); got != trace {
			t.Errorf("a hop has the message in trace %s, the other in %s", got, trace)
		}
	}
}
