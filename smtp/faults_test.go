package smtp_test

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/cluster"
	"quorumta/queue"
	"quorumta/smtp"
)

func TestNoQuorumYields451(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		// If its node is not running, a queue has no shard that accepts mail.
		quiet := slog.New(slog.DiscardHandler)
		node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: quiet})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Close() })
		o.Queue = queue.New(node, queue.Options{Log: quiet, SpoolDir: t.TempDir()})
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	start := time.Now()
	c.command("MAIL FROM:<a@example.net>", "451 4.3.0")
	if elapsed := time.Since(start); elapsed > 20*time.Second { // submit_wait is 30 s
		t.Errorf("the 451 took %v, want at most 20s", elapsed)
	}
	c.command("RCPT TO:<b@example.org>", "503")
	c.command("DATA", "503")
	c.command("NOOP", "250")
}

func TestInterruptedMessageIsNotQueued(t *testing.T) {
	h := open(t, nil)
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	c.write("half a mess")
	if err := c.conn.Close(); err != nil {
		t.Fatal(err)
	}
	if err := h.server.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	if h.count() != 0 {
		t.Error("half a message was queued")
	}
}

func TestNewPolicyAppliesToNextTransaction(t *testing.T) {
	h := open(t, nil)
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	h.server.SetPolicy(testPolicy(t, `rcpt.domain == "example.com"`))
	c.command("RCPT TO:<b@example.org>", "250") // the transaction keeps the policy that it started with
	c.command("RSET", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "550 5.7.1")
	c.command("RCPT TO:<b@example.com>", "250")
}

func TestTraceContextOfTrustedClientsIsContinued(t *testing.T) {
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	for _, trusted := range []string{"loopback", "nobody", ""} {
		spans := tracetest.NewSpanRecorder()
		h := open(t, func(o *smtp.Options) {
			o.Policy.TrustedTraceNetwork = trusted
			o.Tracer = sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("")
		})
		c := h.dial()
		c.expectReply("220")
		c.command("EHLO x", "250")
		id := c.send("traceparent: " + parent + "\r\n\r\nx\r\n")
		c.command("QUIT", "221")
		c.expectClose()
		got := h.accepted(id).Trace
		believed := fmt.Sprintf("%x", got.TraceID) == "0af7651916cd43dd8448eb211c80319c"
		if believed != (trusted == "loopback") || got.SpanID == [8]byte{} {
			t.Errorf("trusted %q: trace = %x, want a span that continues the client's trace only if it is trusted", trusted, got)
		}
		var names []string
		for _, s := range spans.Ended() {
			names = append(names, s.Name())
			if s.SpanContext().TraceID() != got.TraceID {
				t.Errorf("span %s belongs to another trace", s.Name())
			}
		}
		if strings.Join(names, " ") != "policy.rcpt smtp.receive smtp.transaction" {
			t.Errorf("spans = %v, want policy.rcpt, smtp.receive and smtp.transaction", names)
		}
	}
}

// socket is a raw client socket that the Go runtime does not manage.
type socket struct {
	t  testing.TB
	fd int
}

func bareSocket(t testing.TB, address string) socket {
	t.Helper()
	to := netip.MustParseAddrPort(address)
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err == nil {
		err = syscall.Connect(fd, &syscall.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()})
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(fd) })
	return socket{t, fd}
}

func (s socket) write(text string) {
	s.t.Helper()
	if _, err := syscall.Write(s.fd, []byte(text)); err != nil {
		s.t.Fatal(err)
	}
}

// awaitData waits for data from the server.
func (s socket) awaitData() {
	s.t.Helper()
	var buf [1024]byte
	if n, err := syscall.Read(s.fd, buf[:]); n <= 0 {
		s.t.Fatalf("read() = %d, %v; want data", n, err)
	}
}
