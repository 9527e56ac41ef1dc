package smtp_test

import (
	"context"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	netmail "net/mail"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// aliases is a fake router with one list and one name whose lookup fails.
type aliases struct{ journals bool }

func (a aliases) Journals() bool { return a.journals }

func (a aliases) Preview(_ context.Context, f *policy.Input) (members, archives []mail.Address, err error) {
	switch f.Rcpt.Local {
	case "sales":
		members = []mail.Address{{Local: "carl", Domain: "example.org"}, {Local: "dora", Domain: "example.org"}}
	case "unknown":
		return nil, nil, errors.New("the directory is away")
	}
	if a.journals && f.Rcpt.Local == "sales" {
		archives = []mail.Address{{Local: "sales", Domain: "archive.example"}}
	}
	return members, archives, nil
}

// journaling configures a content rule that journals all mail.
func journaling(t *testing.T, routers smtp.Routers) func(*smtp.Options) {
	return func(o *smtp.Options) {
		archive, err := o.Policy.Env.Template("archive@example.org")
		if err != nil {
			t.Fatal(err)
		}
		o.Postmaster = mail.Address{Local: "admin", Domain: "example.org"}
		o.Policy.Content = smtp.ContentRules{{Name: "all", Effects: rules.Effects{Journal: archive}}}
		o.Policy.Inspection.Routers = func() smtp.Routers { return routers }
	}
}

func (h *testServer) dialAndGreet() *client {
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	return c
}

// journalParts parses a journal report as an archive would.
func journalParts(t *testing.T, report string) (envelope, attached string) {
	t.Helper()
	m, err := netmail.ReadMessage(strings.NewReader(report))
	if err != nil {
		t.Fatal(err)
	}
	kind, parameters, err := mime.ParseMediaType(m.Header.Get("Content-Type"))
	if _, marked := m.Header["X-Ms-Journal-Report"]; err != nil || kind != "multipart/mixed" || !marked {
		t.Fatalf("parse error %v with header %v, want a multipart/mixed journal report", err, m.Header)
	}
	parts := multipart.NewReader(m.Body, parameters["boundary"])
	next := func(kind string) string {
		p, err := parts.NextPart()
		if err != nil || !strings.HasPrefix(p.Header.Get("Content-Type"), kind) {
			t.Fatalf("no part of type %s: %v", kind, err)
		}
		text, err := io.ReadAll(p)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	envelope, attached = next("text/plain"), next("message/rfc822")
	if _, err := parts.NextPart(); err != io.EOF {
		t.Errorf("NextPart() after the message = %v, want EOF", err)
	}
	return envelope, attached
}

func TestJournalReport(t *testing.T) {
	h := open(t, journaling(t, aliases{journals: true}))
	c := h.dialAndGreet()
	// A sender must not be able to inject lines into the report's envelope.
	const header = "To: Bob <bob@example.org>\r\nCc: SALES@example.org\r\nMessage-ID: <1@example.net>\r\nSubject: =?utf-8?q?Gr=C3=BC=C3=9Fe=0D=0ATo:_x@y?=\r\n\r\n"
	for _, lines := range []int{1, 2500, 3360, 10_000} { // in one event; the report in one part; about as large as a part; both in parts
		id := idOf(t, c.sendTo(header+strings.Repeat(strings.Repeat("ü", 38)+"\r\n", lines), "250", "bob", "sales", "hidden"))
		message, content := h.message(id)
		report, text := h.message(message.Accepted.JournalReport)
		envelope, attached := journalParts(t, text)
		want := "Sender: a@example.net\r\nSubject: Grüße To: x@y\r\nMessage-Id: <1@example.net>\r\nTo: bob@example.org\r\n" +
			"Cc: carl@example.org, Expanded: sales@example.org\r\nCc: dora@example.org, Expanded: sales@example.org\r\nRecipient: hidden@example.org\r\n"
		if envelope != want || attached != content {
			t.Errorf("%d lines: %d of %d octets are attached, and the envelope is\n%s\nwant\n%s", lines, len(attached), len(content), envelope, want)
		}
		a := report.Accepted
		if e := a.Envelope; !a.Journal || a.Cause != id || !report.At.Equal(message.At) || e.From.Local != "admin" || !e.EightBit ||
			len(e.Recipients) != 2 || e.Recipients[0].Address.String() != "archive@example.org" || e.Recipients[1].Address.String() != "sales@archive.example" {
			t.Errorf("report = %+v, want the journal envelope with both archive recipients", a)
		}
	}
	if n := h.count(); n != 8 {
		t.Errorf("%d messages queued, want 8", n)
	}
	c.sendTo("x\r\n", "451 4.3.5", "bob", "unknown")
}

// A journal report that passes through again is not journaled, nor is its bounce. All other mail is.
func TestJournalReportsDoNotLoop(t *testing.T) {
	h := open(t, journaling(t, aliases{}))
	c := h.dialAndGreet()
	for _, x := range []struct {
		from, to  string
		journaled bool
	}{
		{"admin@example.org", "archive", false}, {"", "admin", false},
		{"admin@example.org", "archive bob", true}, {"", "admin bob", true},
		{"a@example.net", "admin", true}, {"", "bob", true}, {"a@example.net", "unknown", true},
	} {
		c.command("MAIL FROM:<"+x.from+">", "250")
		for to := range strings.FieldsSeq(x.to) {
			c.command("RCPT TO:<"+to+"@example.org>", "250")
		}
		c.command("DATA", "354")
		if a := h.accepted(idOf(t, c.command("X-MS-Journal-Report:\r\n\r\nx\r\n.", "250"))); (a.JournalReport != "") != x.journaled {
			t.Errorf("case %+v: JournalReport = %q, want one to be %t", x, a.JournalReport, x.journaled)
		}
	}
}
