package smtp_test

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/internal/policy/filter"
	"quorumta/mail"
	"quorumta/smtp"
)

// Authenticated and configured clients get the first ID again for a resubmitted message. For other clients it
// is a new message.
func TestResubmissionIsDeduplicated(t *testing.T) {
	dir := t.TempDir()
	local, off := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	h := open(t, func(o *smtp.Options) {
		o.Listeners = append(o.Listeners,
			smtp.Listener{Name: "inside", Address: "127.0.0.1:0", Own: smtp.ListenerOptions{Once: "loopback"}},
			smtp.Listener{Name: "local", Address: local},
			smtp.Listener{Name: "off", Address: off, Own: smtp.ListenerOptions{Once: "off"}})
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
		{"one of a login", 2, "Message-ID: <1@a>\r\n\r\nhello\r\n", true},
		{"a long one", 2, "Message-ID: <1@a>\r\n\r\n" + strings.Repeat("hello\r\n", 20_000), true},
		{"one without an id", 2, "Subject: x\r\n\r\nhello\r\n", false},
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
			Edits: []filter.Edit{{Do: filter.Add, Name: "X-Seen", Value: "yes"}},
			Body:  func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(body)), nil },
		}, nil
	}}
	h := open(t, func(o *smtp.Options) {
		o.Policy.Looks.Filters = filter.Chain{{Name: "look", Modifies: true, Filter: f}}
		o.Listeners[0].Own.Once = "loopback"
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
