package smtp_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/internal/testenv"
	"quorumta/policy"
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

func TestOtherClientsOfAListenerWithAFallbackQueueWait(t *testing.T) {
	x := openDuringOutage(t, func(o *smtp.Options) { o.Listeners[0].Options.FallbackQueue = "nobody" })
	c := x.dialWaiting()
	x.dialUntrusted().expectReply("421")
	close(x.ended)
	c.expectReply("220")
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

// hostsTable is a database that lists 127.0.0.1.
type hostsTable struct{}

func (hostsTable) Get(_ context.Context, key string) (string, bool, error) {
	return "OK", key == "127.0.0.1", nil
}

func (h hostsTable) Find(ctx context.Context, key string) (string, bool, error) {
	return h.Get(ctx, key)
}

func (hostsTable) MayBlock() bool { return true }

// acceptIf returns a policy with an accepting rule for each condition. The table "hung" never responds.
func acceptIf(t *testing.T, conditions ...string) smtp.Policy {
	env, err := policy.New(policy.Names{Lookups: []string{"hosts", "hung"}})
	if err != nil {
		t.Fatal(err)
	}
	env.Bind(nil, nil, map[string]policy.Table{"hosts": hostsTable{}, "hung": blockingTable{queried: make(chan struct{}, 10)}})
	var accepting smtp.Rules
	for _, text := range conditions {
		condition, err := env.Condition(text)
		if err != nil {
			t.Fatal(err)
		}
		accepting = append(accepting, rules.Rule{Name: text, If: condition, Verdict: policy.Accept})
	}
	return smtp.Policy{Env: env, Rcpt: accepting, Clients: &rules.Clients{Rcpt: accepting, Listeners: map[string]bool{"mx": false}}}
}

func TestClientsThatALookupShowsToBeOursWait(t *testing.T) {
	const byName, byTable = `client.name.endsWith(".corp.example")`, `lookups.hosts.get(string(client.ip)) != ""`
	for name, c := range map[string]struct {
		conditions []string
		dnsHangs   bool
	}{
		"name":                    {conditions: []string{byName}},
		"database":                {conditions: []string{byTable}},
		"database after hung DNS": {conditions: []string{byName, byTable}, dnsHangs: true},
		"name after a hung table": {conditions: []string{`lookups.hung.get(string(client.ip)) != ""`, byName}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var resolved atomic.Bool
			x := openDuringOutage(t, func(o *smtp.Options) {
				o.Policy = acceptIf(t, c.conditions...)
				o.LookupReverse = func(ctx context.Context, addr netip.Addr) (string, error) {
					resolved.Store(true)
					if until, ok := ctx.Deadline(); !ok || time.Until(until) > 2*time.Second {
						t.Error("the lookup may take more than two seconds")
					}
					if c.dnsHangs {
						<-ctx.Done()
					}
					names := map[string]string{"127.0.0.1": "scanner.corp.example", "127.0.0.2": "mail.else.example"}
					return names[addr.String()], ctx.Err()
				}
			})
			untrusted := x.dialUntrusted()
			trusted := x.dialWaiting()
			untrusted.expectReply("421")
			close(x.ended)
			trusted.expectReply("220")
			if name == "database" && resolved.Load() {
				t.Error("the client's name was looked up although no rule uses it")
			}
		})
	}
}

func TestListenerWithoutReverseDNSTrustsNoName(t *testing.T) {
	x := openDuringOutage(t, func(o *smtp.Options) {
		o.Policy = acceptIf(t, `client.name == "scanner.corp.example"`)
		o.Listeners[0].Options.NoReverseDNS = true
		o.LookupReverse = func(context.Context, netip.Addr) (string, error) { return "scanner.corp.example", nil }
	})
	x.dial().expectReply("421")
}

func TestScriptThatHalfClosesBeforeTheGreetingWaits(t *testing.T) {
	session := "HELO x\r\nMAIL FROM:<a@example.net>\r\nRCPT TO:<b@example.org>\r\nDATA\r\nSubject: x\r\n\r\n" +
		strings.Repeat("text\r\n", 3000) + ".\r\nQUIT\r\n"
	for name, proxy := range map[string]string{"direct": "", "behind a load balancer": "loopback"} {
		t.Run(name, func(t *testing.T) {
			x := openDuringOutage(t, func(o *smtp.Options) { o.Listeners[0].Proxy = proxy })
			c := x.dial()
			if proxy != "" {
				c.write("PROXY TCP4 127.0.0.1 127.0.0.1 40000 25\r\n" + session)
			} else {
				c.write(session)
			}
			if err := c.conn.(*net.TCPConn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			x.await("a waiting client", func() bool { return x.server.Waiting() == 1 })
			close(x.ended)
			for _, reply := range []string{"220", "250", "250", "250", "354", "250 2.0.0 Ok: queued", "221"} {
				c.expectReply(reply)
			}
		})
	}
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
