package smtp_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"quorumta/smtp"
)

// dialWrapped returns a client whose content the server reads through wrap.
func (h *testServer) dialWrapped(wrap func(io.Reader) io.Reader) *client {
	h.t.Helper()
	h.server.WrapContent(wrap)
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	return c
}

// sendRefused sends a message and expects a reply that begins with want.
func (c *client) sendRefused(content, want string) {
	c.t.Helper()
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	c.command(content+".", want)
}

// What is stored does not depend on how the reader splits the content, or on whether it returns the last bytes
// together with io.EOF.
func TestContentIsIndependentOfReads(t *testing.T) {
	for name, wrap := range map[string]func(io.Reader) io.Reader{
		"data with EOF":     iotest.DataErrReader,
		"one byte":          iotest.OneByteReader,
		"half":              iotest.HalfReader,
		"one byte with EOF": func(r io.Reader) io.Reader { return iotest.DataErrReader(iotest.OneByteReader(r)) },
	} {
		t.Run(name, func(t *testing.T) {
			h := open(t, func(o *smtp.Options) {
				o.Limits.MaxReceivedFields = 3
				o.Listeners[0].Options.Deduplicate = "loopback"
			})
			c := h.dialWrapped(wrap)
			for _, lines := range []int{0, 5000} {
				start := "Message-ID: <1@a>\r\n\r\n" + strings.Repeat("hello\r\n", lines)
				content := start + "é\r\n"
				id := c.send(content)
				m, stored := h.message(id)
				if !strings.HasSuffix(stored, content) || !m.Accepted.Envelope.EightBit {
					t.Errorf("%d lines: the content ends with %q and EightBit is %t, want all of it and true",
						lines, stored[len(stored)-10:], m.Accepted.Envelope.EightBit)
				}
				if again, other := c.send(content), c.send(start+"è\r\n"); again != id || other == id {
					t.Errorf("%d lines: %s is %s when repeated and %s with another last line, want only the first to be equal", lines, id, again, other)
				}
			}
			if want := "size=35025 "; !strings.Contains(h.log.String(), want) {
				t.Errorf("the log lacks %q", want)
			}
			c.sendRefused("X: "+strings.Repeat("a\r\n ", 10_000)+"\r\n"+strings.Repeat("Received: x\r\n", 4), "554 5.4.6")
		})
	}
}

func TestReadErrorDefersMessage(t *testing.T) {
	h := open(t, nil)
	for _, wrap := range []func(io.Reader) io.Reader{
		func(r io.Reader) io.Reader { return iotest.TimeoutReader(iotest.OneByteReader(r)) }, // in the header
		iotest.TimeoutReader, // after the header
		func(r io.Reader) io.Reader {
			return iotest.DataErrReader(io.MultiReader(r, iotest.ErrReader(io.ErrUnexpectedEOF)))
		},
	} {
		h.dialWrapped(wrap).sendRefused("Subject: x\r\n\r\n"+strings.Repeat("hello\r\n", 1000), "4")
	}
	if n := h.count(); n != 0 {
		t.Errorf("%d messages queued, want 0", n)
	}
}
