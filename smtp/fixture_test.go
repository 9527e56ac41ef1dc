package smtp_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/smtp"
)

// testServer is a test server in front of an in-memory queue on a single-node cluster.
type testServer struct {
	t       testing.TB
	queue   *queue.Queue
	server  *smtp.Server
	ended   chan error
	leaders chan *leader.Leader
	log     *logBuffer
}

// logBuffer is a log that tests can read.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// open starts a server. By default it has one listener and accepts mail for example.org from anywhere. change
// may modify the options.
func open(t testing.TB, change func(*smtp.Options)) *testServer {
	t.Helper()
	h := &testServer{t: t, ended: make(chan error, 1), leaders: make(chan *leader.Leader, 4), log: &logBuffer{}}
	h.openQueue()
	o := smtp.Options{
		Queue:     h.queue,
		Hostname:  "relay1.example.com",
		Listeners: []smtp.Listener{{Name: "mx", Address: "127.0.0.1:0", TLS: smtp.TLSOff}},
		Policy:    testPolicy(t, `rcpt.domain == "example.org"`),
		Log:       slog.New(slog.NewTextHandler(h.log, nil)),
	}
	if change != nil {
		change(&o)
	}
	server, err := smtp.New(o)
	if err != nil {
		t.Fatal(err)
	}
	h.server = server
	ctx, cancel := context.WithCancel(context.Background())
	go func() { h.ended <- server.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-h.ended; err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Log(h.log.String())
		}
	})
	return h
}

func (h *testServer) openQueue() {
	quiet := slog.New(slog.DiscardHandler)
	node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: quiet})
	if err != nil {
		h.t.Fatal(err)
	}
	h.queue = queue.New(node, queue.Options{Log: quiet, SpoolDir: h.t.TempDir()})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 3)
	go func() { done <- node.Run(ctx) }()
	go func() { done <- h.queue.Run(ctx) }()
	go func() {
		done <- h.queue.RunLeaders(ctx, func(ctx context.Context, o *leader.Leader) {
			h.leaders <- o
			<-ctx.Done()
		})
	}()
	h.t.Cleanup(func() {
		cancel()
		for range 3 {
			if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
				h.t.Error(err)
			}
		}
		if err := node.Close(); err != nil {
			h.t.Error(err)
		}
	})
	select {
	case o := <-h.leaders:
		h.leaders <- o
	case <-time.After(time.Minute):
		h.t.Fatal("no leader after a minute")
	}
}

// message returns an accepted message and its content.
func (h *testServer) message(id mail.MessageID) (*state.Message, string) {
	h.t.Helper()
	o := <-h.leaders
	h.leaders <- o
	m, ok := o.Message(id)
	if !ok {
		h.t.Fatalf("%s is not in the queue", id)
	}
	r, _, err := o.Content(id)
	if err != nil {
		h.t.Fatal(err)
	}
	defer r.Close()
	content, err := io.ReadAll(r)
	if err != nil {
		h.t.Fatal(err)
	}
	return m, string(content)
}

// count returns the number of queued messages.
func (h *testServer) count() uint64 {
	h.t.Helper()
	totals, err := h.queue.Count(h.t.Context())
	if err != nil {
		h.t.Fatal(err)
	}
	return totals.Total
}

func (h *testServer) address() string { return h.server.Addresses()[0].String() }

// accepted returns the Accepted event of a message.
func (h *testServer) accepted(id mail.MessageID) *event.Accepted {
	h.t.Helper()
	_, records, err := h.queue.Show(h.t.Context(), id)
	if err != nil || len(records) == 0 {
		h.t.Fatalf("history of %s: %v, %v", id, records, err)
	}
	a, ok := records[0].Event.(*event.Accepted)
	if !ok {
		h.t.Fatalf("the history begins with %T, want an Accepted event", records[0].Event)
	}
	return a
}

func testPolicy(t testing.TB, accept string) smtp.Policy {
	t.Helper()
	env, err := policy.NewEnv(map[string][]netip.Prefix{
		"loopback": {netip.MustParsePrefix("127.0.0.0/8")},
		"nobody":   {netip.MustParsePrefix("192.0.2.0/24")},
	}, map[string][]string{})
	if err != nil {
		t.Fatal(err)
	}
	condition, err := env.Condition(accept)
	if err != nil {
		t.Fatal(err)
	}
	return smtp.Policy{Env: env, Rcpt: smtp.Rules{{Name: "inbound", If: condition, Verdict: policy.Accept}}}
}

// client is a raw SMTP client.
type client struct {
	t    testing.TB
	conn net.Conn
	in   []byte
}

func (h *testServer) dial() *client { h.t.Helper(); return dial(h.t, h.address()) }

func dial(t testing.TB, address string) *client {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &client{t: t, conn: conn}
}

// write sends text unchanged.
func (c *client) write(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, text); err != nil {
		c.t.Fatal(err)
	}
}

// expectReply waits for a reply that begins with want and returns it.
func (c *client) expectReply(want string) string {
	c.t.Helper()
	var reply strings.Builder
	for {
		line := c.line()
		reply.WriteString(line)
		if len(line) < 4 || line[3] != '-' {
			break
		}
	}
	if !strings.HasPrefix(reply.String(), want) {
		c.t.Fatalf("heard %q, want %s", reply.String(), want)
	}
	return reply.String()
}

func (c *client) line() string {
	c.t.Helper()
	_ = c.conn.SetReadDeadline(time.Now().Add(time.Minute))
	for {
		if i := bytes.IndexByte(c.in, '\n'); i >= 0 {
			line := string(c.in[:i+1])
			c.in = c.in[i+1:]
			return line
		}
		buf := make([]byte, 4096)
		n, err := c.conn.Read(buf)
		c.in = append(c.in, buf[:n]...)
		if err != nil && n == 0 {
			c.t.Fatalf("reading: %v after %q", err, c.in)
		}
	}
}

// expectClose waits for the server to close the connection.
func (c *client) expectClose() {
	c.t.Helper()
	_ = c.conn.SetReadDeadline(time.Now().Add(time.Minute))
	if rest, err := io.ReadAll(c.conn); len(rest)+len(c.in) > 0 || errors.Is(err, context.DeadlineExceeded) {
		c.t.Fatalf("received %q%q, %v; want the connection closed", c.in, rest, err)
	}
}

// command sends a line and waits for the reply.
func (c *client) command(line, want string) string {
	c.t.Helper()
	c.write(line + "\r\n")
	return c.expectReply(want)
}

// send sends a message and returns its id.
func (c *client) send(content string) mail.MessageID {
	c.t.Helper()
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	return idOf(c.t, c.command(content+".", "250 2.0.0 Ok: queued as "))
}

func idOf(t testing.TB, reply string) mail.MessageID {
	t.Helper()
	words := strings.Fields(reply)
	id, err := mail.ParseMessageID(words[len(words)-1])
	if err != nil {
		t.Fatalf("no queue ID in reply %q: %v", reply, err)
	}
	return id
}

// serverTLS returns a configuration with a new certificate.
func serverTLS(t *testing.T) *tls.Config {
	t.Helper()
	certificate := testenv.SelfSignedCert(t, "relay1.example.com").TLS()
	return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &certificate, nil }}
}
