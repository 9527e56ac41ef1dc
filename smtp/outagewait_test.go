package smtp_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/internal/test/testenv"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// outage is an outage during which the server does not greet.
type outage struct {
	*testServer
	ended chan struct{}
}

// openDuringOutage starts a server on which 127.0.0.1 may relay.
func openDuringOutage(t *testing.T, change func(*smtp.Options)) *outage {
	x := &outage{ended: make(chan struct{})}
	x.testServer = open(t, func(o *smtp.Options) {
		o.Policy = testPolicy(t, `string(client.ip) == "127.0.0.1"`)
		o.Policy.Clients = &rules.Clients{Rcpt: o.Policy.Rcpt.(smtp.Rules), Listeners: map[string]bool{"mx": false}}
		o.Unready = func() bool {
			select {
			case <-x.ended:
				return false
			default:
				return true
			}
		}
		o.Outage = func() (<-chan struct{}, time.Duration) { return x.ended, time.Hour }
		change(o)
	})
	return x
}

func (x *outage) await(what string, done func() bool) {
	x.t.Helper()
	testenv.Retry(x.t, time.Minute, 5*time.Millisecond, func() error {
		if !done() {
			return fmt.Errorf("waiting for %s", what)
		}
		return nil
	})
}

func (x *outage) awaitResult(result string) {
	x.t.Helper()
	x.await("the result "+result, func() bool { return strings.Contains(x.log.String(), "outcome="+result) })
}

// dialWaiting returns a client that is waiting for its greeting.
func (x *outage) dialWaiting() *client {
	before := x.server.Waiting()
	c := x.dial()
	x.await("a waiting client", func() bool { return x.server.Waiting() > before })
	return c
}

func (x *outage) dialUntrusted() *client {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	conn, err := dialer.Dial("tcp", x.address())
	if err != nil {
		x.t.Fatal(err)
	}
	x.t.Cleanup(func() { _ = conn.Close() })
	return &client{t: x.t, conn: conn}
}

func TestOnlyOwnClientsWaitForTheGreeting(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	x := openDuringOutage(t, func(o *smtp.Options) {
		o.Tracer = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("")
	})
	c := x.dialWaiting()
	x.dialUntrusted().expectReply("421")
	close(x.ended)
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.send("Subject: x\r\n\r\nx\r\n")
	c.send("Subject: y\r\n\r\ny\r\n")
	waits := 0
	for _, span := range spans.Ended() {
		if span.Name() == "smtp.await_queue" && span.Parent().IsValid() {
			waits++
		}
	}
	if waits != 1 {
		t.Errorf("the traces show %d waits, want 1", waits)
	}
}

func TestClientsOfAListenerWithAFallbackQueueDoNotWait(t *testing.T) {
	x := openDuringOutage(t, func(o *smtp.Options) { o.Listeners[0].Own.FallbackQueue = "nobody" })
	x.dial().expectReply("421")
}

func TestWaitEndsWhenTheClientDisconnects(t *testing.T) {
	t.Run("with unread input", func(t *testing.T) {
		x := openDuringOutage(t, func(*smtp.Options) {})
		c := x.dialWaiting()
		c.write("QUIT\r\n")
		_ = c.conn.Close()
		x.awaitResult("disconnected")
	})
	t.Run("with PROXY and TLS", func(t *testing.T) {
		x := openDuringOutage(t, func(o *smtp.Options) {
			o.TLS = serverTLS(t)
			o.Listeners[0].TLS = smtp.TLSImplicit
			o.Listeners[0].Proxy = "loopback"
		})
		c := x.dialUntrusted()
		c.write("PROXY TCP4 127.0.0.1 127.0.0.1 40000 25\r\n")
		secure := tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true})
		if err := secure.Handshake(); err != nil {
			t.Fatal(err)
		}
		x.await("a waiting client", func() bool { return x.server.Waiting() == 1 })
		_ = secure.Close()
		x.awaitResult("disconnected")
	})
}

func TestWaitEndsWhenTheServerDrains(t *testing.T) {
	x := openDuringOutage(t, func(*smtp.Options) {})
	c := x.dialWaiting()
	if err := x.server.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.expectReply("421")
	x.awaitResult("stopping")
}

func TestWaitingClientsLeaveRoomForOthers(t *testing.T) {
	x := openDuringOutage(t, func(o *smtp.Options) { o.Limits.Connections = 10 })
	for range 5 {
		x.dialWaiting()
	}
	if reply := x.dial().expectReply("421"); !strings.Contains(reply, "cannot accept mail now") {
		t.Errorf("the sixth client got %q", reply)
	}
	x.server.SetLimits(smtp.Limits{Connections: 5})
	x.await("an eviction", func() bool {
		_ = x.dialUntrusted().conn.Close()
		return strings.Contains(x.log.String(), "outcome=connections")
	})
}
