package smtp_test

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/smtp"
)

// listenTCP opens an address for PrepareListeners.
func listenTCP(address string, _ []net.Listener) (net.Listener, error) {
	return net.Listen("tcp", address)
}

// begin connects to an address and greets the server.
func begin(t *testing.T, address net.Addr) *client {
	t.Helper()
	c := dial(t, address.String())
	c.expectReply("220")
	c.command("EHLO client.example", "250")
	return c
}

// tryRecipient checks the reply to a recipient in a new transaction.
func (c *client) tryRecipient(to, want string) {
	c.t.Helper()
	c.command("MAIL FROM:<a@client.example>", "250")
	c.command("RCPT TO:<"+to+">", want)
	c.command("RSET", "250")
}

// A session of a removed listener must neither lose its permissions nor escape the rule that restricted it,
// and must not outlive its listener indefinitely.
func TestRemovedListenerKeepsItsSessionsAndPolicy(t *testing.T) {
	t.Parallel()
	var elapsed atomic.Int64
	kept, removed := smtp.Listener{Name: "inside", Address: "127.0.0.1:0"}, smtp.Listener{Name: "mx", Address: "127.0.0.1:0"}
	h := open(t, func(o *smtp.Options) {
		o.Listeners = []smtp.Listener{removed, kept}
		o.Policy = testPolicy(t, `rcpt.domain == "example.org"`)
		o.Now = func() time.Time { return time.Now().Add(time.Duration(elapsed.Load())) }
	})
	before := h.server.Addresses()
	onRemoved, onKept := begin(t, before[0]), begin(t, before[1])

	kept.Options.Greeting = "changed.example ESMTP"
	change, err := h.server.PrepareListeners([]smtp.Listener{kept, {Name: "added", Address: "127.0.0.2:0"}}, listenTCP)
	if err != nil {
		t.Fatal(err)
	}
	change.Commit(testPolicy(t, `rcpt.domain != "example.org"`))
	change.Discard()

	after := h.server.Addresses()
	if greeting := dial(t, before[1].String()).expectReply("220"); !strings.Contains(greeting, "changed.example") {
		t.Errorf("the changed listener greets with %q", greeting)
	}
	if conn, err := net.Dial("tcp", before[0].String()); err == nil {
		_ = conn.Close()
		t.Error("the removed listener still accepts connections")
	}
	begin(t, after[1]).tryRecipient("b@other.example", "250")
	onKept.tryRecipient("b@other.example", "250")
	onRemoved.tryRecipient("b@other.example", "550")
	onRemoved.tryRecipient("b@example.org", "250")

	elapsed.Store(int64(6 * time.Minute))
	onKept.tryRecipient("b@other.example", "250")
	onRemoved.tryRecipient("b@example.org", "250")
	onRemoved.expectReply("421")
	onKept.command("NOOP", "250")
}

func TestFailedListenerChangeLeavesNothingOpen(t *testing.T) {
	t.Parallel()
	h := open(t, nil)
	var first net.Listener
	busy := errors.New("busy")
	_, err := h.server.PrepareListeners([]smtp.Listener{{Name: "a", Address: "127.0.0.2:0"}, {Name: "b", Address: "127.0.0.3:0"}},
		func(address string, _ []net.Listener) (l net.Listener, err error) {
			if first != nil {
				return nil, busy
			}
			first, err = net.Listen("tcp", address)
			return first, err
		})
	if !errors.Is(err, busy) {
		t.Fatalf("PrepareListeners = %v, want the error of the second listener", err)
	}
	if err := first.Close(); !errors.Is(err, net.ErrClosed) {
		t.Error("the socket of the first listener was left open")
	}
	begin(t, h.server.Addresses()[0]).tryRecipient("b@example.org", "250")
}
