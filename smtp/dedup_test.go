package smtp_test

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/mail"
	"quorumta/policy/filter"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/smtp"
)

// Configured clients get the first ID again for a resubmitted message. For other clients, even authenticated ones, it
// is a new message.
func TestResubmissionIsDeduplicated(t *testing.T) {
	dir := t.TempDir()
	local, off := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	h := open(t, func(o *smtp.Options) {
		o.Listeners = append(o.Listeners,
			smtp.Listener{Name: "inside", Address: "127.0.0.1:0", Options: smtp.ListenerOptions{Deduplicate: "loopback"}},
			smtp.Listener{Name: "local", Address: local},
			smtp.Listener{Name: "off", Address: off, Options: smtp.ListenerOptions{Deduplicate: "off"}})
		o.Listen = func(address string) (net.Listener, error) {
			if strings.HasPrefix(address, "/") {
				return net.Listen("unix", address)
			}
			return net.Listen("tcp", address)
		}
	})
	send := func(listener int, content string) mail.MessageID {
		t.Helper()
		a := h.server.Addresses()[listener]
		conn, err := net.Dial(a.Network(), a.String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		c := &client{t: t, conn: conn}
		c.expectReply("220")
		c.command("EHLO x", "250")
		return c.send(content)
	}
	for _, x := range []struct {
		about    string
		listener int
		content  string
		same     bool
	}{
		{"a stranger's", 0, "Message-ID: <1@a>\r\n\r\nhello\r\n", false},
		{"a named client's", 1, "Message-ID: <1@a>\r\n\r\nhello\r\n", true},
		{"one of a login", 2, "Message-ID: <1@a>\r\n\r\nhello\r\n", false},
		{"a long one", 1, "Message-ID: <1@a>\r\n\r\n" + strings.Repeat("hello\r\n", 20_000), true},
		{"one without an id", 1, "Subject: x\r\n\r\nhello\r\n", false},
		{"one where it is off", 3, "Message-ID: <1@a>\r\n\r\nhello\r\n", false},
	} {
		first, second := send(x.listener, x.content), send(x.listener, x.content)
		if (first == second) != x.same {
			t.Errorf("%s: IDs are %s and %s, want equal to be %t", x.about, first, second, x.same)
		}
		if other := send(x.listener, x.content+"!\r\n"); other == first {
			t.Errorf("%s: different content got the same ID", x.about)
		}
	}
}

// Deduplication compares what the client sent, even if a milter modifies it differently each time.
func TestResubmissionThroughMilterIsDeduplicated(t *testing.T) {
	var checks atomic.Int32
	f := &fakeFilter{find: func(*filter.Mail, string) (filter.Finding, error) {
		body := fmt.Sprintf("body %d\r\n%s", checks.Add(1), strings.Repeat("of a milter\r\n", 10_000))
		return filter.Finding{
			Edits: []filter.Edit{{Kind: filter.EditAdd, Name: "X-Seen", Value: "yes"}},
			Body:  func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(body)), nil },
		}, nil
	}}
	h := open(t, func(o *smtp.Options) {
		o.Policy.Inspection.Filters = filter.Chain{{Name: "look", Modifies: true, Filter: f}}
		o.Listeners[0].Options.Deduplicate = "loopback"
	})
	send := func(content string) mail.MessageID {
		t.Helper()
		c := h.dial()
		c.expectReply("220")
		c.command("EHLO x", "250")
		return c.send(content)
	}
	for _, text := range []string{"hello\r\n", strings.Repeat("hello\r\n", 60_000)} {
		content := "Message-ID: <1@a>\r\n\r\n" + text
		first, second := send(content), send(content)
		if first != second {
			t.Errorf("a message of %d octets got the IDs %s and %s, want the same", len(text), first, second)
		}
		if _, stored := h.message(first); !strings.Contains(stored, "of a milter") || strings.Contains(stored, "hello") {
			t.Errorf("stored content = %.300s, want the milter's body", stored)
		}
		if other := send(content + "!\r\n"); other == first {
			t.Error("different content got the same ID")
		}
	}
	if n := checks.Load(); n != 6 {
		t.Errorf("the milter saw %d messages, want 6", n)
	}
}

// A message is not deduplicated against one that has failed for any recipient, however often that happens.
func TestMessageIsAcceptedAgainAfterAFailure(t *testing.T) {
	h := open(t, func(o *smtp.Options) { o.Listeners[0].Options.Deduplicate = "loopback" })
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	send := func() mail.MessageID {
		t.Helper()
		return queueIDOf(c.sendTo("Message-ID: <1@a>\r\n\r\nhello\r\n", "250", "ann", "bob"))
	}
	seen := map[mail.MessageID]bool{}
	for round := range 20 {
		id := send()
		if seen[id] {
			t.Fatalf("round %d: got the ID %s of a message that has failed", round, id)
		}
		seen[id] = true
		if round < 3 && send() != id {
			t.Errorf("round %d: the resubmission of a queued message is a new one", round)
		}
		if err := h.queue.CommitOutcome(t.Context(), queue.Outcome{ID: id, Events: []event.Event{&event.Failed{Recipients: []uint32{1}}}}); err != nil {
			t.Fatal(err)
		}
	}
}

// queueIDOf returns the queue ID at the end of a reply.
func queueIDOf(reply string) mail.MessageID {
	words := strings.Fields(reply)
	return mail.MessageID(words[len(words)-1])
}

// The token and the recipients alone identify a retry of the sendmail command, even for a client in "deduplicate".
func TestRetryTokenIdentifiesASubmission(t *testing.T) {
	for _, once := range []string{"", "loopback"} {
		h := open(t, func(o *smtp.Options) { o.Listeners[0].Options.Deduplicate = once })
		c := h.dial()
		c.expectReply("220")
		c.command("EHLO x", "250")
		send := func(token, to, body string) mail.MessageID {
			t.Helper()
			c.command("MAIL FROM:<a@example.net> XRETRYTOKEN="+strings.Repeat(token, 32), "250")
			c.command("RCPT TO:<"+to+"@example.org>", "250")
			c.command("DATA", "354")
			return queueIDOf(c.command("Message-ID: <1@a>\r\n\r\n"+body+"\r\n.", "250"))
		}
		first := send("1", "ann", "hello")
		if send("1", "ann", "completed differently") != first {
			t.Errorf("deduplicate %q: a retry is a new message", once)
		}
		if send("2", "ann", "hello") == first || send("1", "bob", "hello") == first {
			t.Errorf("deduplicate %q: another invocation or recipient counts as a retry", once)
		}
		c.command("MAIL FROM:<a@example.net> XRETRYTOKEN=1", "555")
	}
}
