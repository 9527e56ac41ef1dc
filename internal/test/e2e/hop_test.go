package e2e

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http/httptest"
	"regexp"
	"sync"
	"testing"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/bench/proc"
)

// contentHop is a next hop that stores the content of each message.
type contentHop struct {
	mu  sync.Mutex
	got [][]byte
}

// NewSession implements gosmtp.Backend.
func (l *contentHop) NewSession(*gosmtp.Conn) (gosmtp.Session, error) { return contentSession{l}, nil }

type contentSession struct{ *contentHop }

func (contentSession) Reset()                                 {}
func (contentSession) Logout() error                          { return nil }
func (contentSession) Mail(string, *gosmtp.MailOptions) error { return nil }
func (contentSession) Rcpt(string, *gosmtp.RcptOptions) error { return nil }
func (l contentSession) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.got = append(l.got, text)
	return err
}

// startContentHop serves l until the test ends and returns its address.
func startContentHop(t *testing.T, l *contentHop) string {
	t.Helper()
	server := gosmtp.NewServer(l)
	server.Domain = "last.example"
	return listen(t, server)
}

// listen runs an SMTP server until the test ends and returns its address.
func listen(t *testing.T, server *gosmtp.Server) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	t.Cleanup(func() {
		_ = server.Close()
		_ = listener.Close() // Close misses it if Serve has not started yet
		<-ended
	})
	return listener.Addr().String()
}

// startTracingRelay runs a single node that passes trace context to its next hop and exports spans to
// collector.
func startTracingRelay(t *testing.T, next, collector string) *proc.Cluster {
	t.Helper()
	return startCluster(t, proc.Options{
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
	var last contentHop
	second := startTracingRelay(t, startContentHop(t, &last), server.URL)
	first := startTracingRelay(t, second.Nodes[0].SMTP, server.URL)
	if err := submit(first.Nodes[0].SMTP, "a@client.example", "b@last.example", "Subject: two hops\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the message", func(context.Context) bool {
		last.mu.Lock()
		defer last.mu.Unlock()
		return len(last.got) == 1
	})
	reported := traceparent.FindAllSubmatch(last.got[0], -1)
	if len(reported) != 2 || !bytes.Equal(reported[0][1], reported[1][1]) || bytes.Equal(reported[0][2], reported[1][2]) {
		t.Fatalf("two spans of one trace are expected:\n%s", last.got[0])
	}
	trace := string(reported[0][1])
	for _, c := range []*proc.Cluster{first, second} {
		if got := acceptedTrace(t.Context(), t, c); got != trace {
			t.Errorf("a hop has the message in trace %s, the other in %s", got, trace)
		}
	}
}
