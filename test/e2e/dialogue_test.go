package e2e

import (
	"context"
	"net/textproto"
	"strings"
	"testing"
)

// dialogue is an SMTP client session after the greeting and EHLO. offers holds the EHLO reply.
type dialogue struct {
	t      *testing.T
	conn   *textproto.Conn
	offers string
}

func dialSMTP(t *testing.T, address string) *dialogue {
	t.Helper()
	conn, err := textproto.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	d := &dialogue{t: t, conn: conn}
	if _, _, err := conn.ReadResponse(220); err != nil {
		t.Fatal(err)
	}
	d.offers = d.command("EHLO client.example", 250)
	return d
}

// dialWhenOffered reconnects until the server offers the extension. A node offers it only once it knows that
// all members support it.
func dialWhenOffered(t *testing.T, address, extension string) (d *dialogue) {
	t.Helper()
	waitFor(t, extension+" to be offered", func(context.Context) bool {
		d = dialSMTP(t, address)
		return strings.Contains(d.offers, extension)
	})
	return d
}

// command sends a command, requires the given reply code, and returns the reply text.
func (d *dialogue) command(command string, code int) string {
	d.t.Helper()
	if err := d.conn.PrintfLine("%s", command); err != nil {
		d.t.Fatal(err)
	}
	_, text, err := d.conn.ReadResponse(code)
	if err != nil {
		d.t.Fatalf("%s: %v", command, err)
	}
	return text
}

// sendMessage submits a message with the given MAIL parameters and returns its ID.
func (d *dialogue) sendMessage(from, to, parameters, content string) (id string) {
	d.t.Helper()
	d.command("MAIL FROM:<"+from+">"+parameters, 250)
	d.command("RCPT TO:<"+to+">", 250)
	d.command("DATA", 354)
	text := d.command(content+"\r\n.", 250)
	return text[strings.LastIndexByte(text, ' ')+1:]
}
