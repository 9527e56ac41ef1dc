package smtp_test

import (
	"context"
	"net"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/mail/submission"
	"quorumta/smtp"
)

// An untrusted account cannot choose its envelope sender or its Sender header.
func TestLocalAccountSendsAsItself(t *testing.T) {
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	own := me.Username + "@x.example"
	for _, c := range []struct{ trusted, author, from, sender, offer string }{
		{"other", "boss@x.example", own, own, "XSENDMAIL OWNSENDER"},
		{"other", me.Username, own, "", "XSENDMAIL OWNSENDER"},
		{me.Username, "boss@x.example", "a@example.net", "c@x.example", ""},
	} {
		path := filepath.Join(t.TempDir(), "s")
		h := open(t, func(o *smtp.Options) {
			o.Listeners = []smtp.Listener{{Name: "local", Address: path, Submission: &smtp.Submission{
				Domain: "x.example", Command: submission.CommandSettings{Trusted: []string{c.trusted}, OwnSender: true, AddSender: true},
			}}}
			o.Listen = func(address string) (net.Listener, error) { return net.Listen("unix", address) }
			o.Policy = testPolicy(t, `client.login != ""`)
		})
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		program := &client{t: t, conn: conn}
		program.expectReply("220")
		offers := program.command("EHLO x", "250")
		id := program.send("From: " + c.author + "\r\nSender: c@x.example\r\n\r\nx\r\n")
		_ = conn.Close()
		var senders []string
		for _, f := range h.outgoingHeader(id).All("Sender") {
			senders = append(senders, f.Text())
		}
		from := h.accepted(id).Envelope.From.String()
		if from != c.from || strings.Join(senders, " ") != c.sender || !strings.Contains(offers, c.offer) {
			t.Errorf("%+v: envelope sender %s, Sender %v, EHLO reply %s", c, from, senders, offers)
		}
	}
}

// Rules see the syntax of the addresses that the client sent, and mail for the listed domains keeps them.
func TestAddressesBeforeCompletion(t *testing.T) {
	for domain, want := range map[string]string{"example.org": "joe", "other.example": "joe@x.example"} {
		h := open(t, func(o *smtp.Options) {
			o.Listeners[0].Submission = &smtp.Submission{From: "nobody", HeadersFrom: "loopback", UnqualifiedFor: []string{domain}, Domain: "x.example"}
			o.Policy.Content = stage(func(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
				if valid, err := m.Input.Content.ValidAddresses(); valid || err != nil {
					t.Errorf("ValidAddresses() = %t, %v; want false", valid, err)
				}
				return smtp.Decision{}, nil
			})
		})
		out := h.outgoingHeader(h.dialAndGreet().send("From: joe\r\n\r\nx\r\n"))
		if got := out.Get("From").Text(); got != want || out.Get("Date") == "" {
			t.Errorf("%s: the header is\n%s\nwant From: %s and a Date", domain, out.Bytes(), want)
		}
	}
}
