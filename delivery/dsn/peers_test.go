package dsn

import (
	"net/smtp"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/smtp/smtptest"
)

// refusal is the next hop's reply for nobody@far.example.
const refusal = "5.1.1 <nobody@far.example>: no such user here"

// rejectingHop returns a next hop that rejects nobody@far.example.
func rejectingHop() *smtptest.NextHop {
	return &smtptest.NextHop{OnRcpt: smtptest.RejectPrefix("nobody@far.example", "550 "+refusal)}
}

const wanted = "From: <s@corp.example>\r\nTo: <nobody@far.example>\r\nSubject: Invoice 7\r\nMessage-ID: <1@corp.example>\r\nDate: Mon, 23 Nov 2026 12:00:00 +0000\r\n\r\nHello\r\n"

// bounced submits an undeliverable message to server and returns its parsed DSN.
func bounced(t *testing.T, server *smtptest.ExternalServer, hop *smtptest.NextHop) reading {
	t.Helper()
	c, err := smtp.Dial(server.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	for _, step := range []struct {
		want int
		line string
	}{
		{250, "EHLO client.example"},
		{250, "MAIL FROM:<s@corp.example> RET=HDRS ENVID=QQ314159"},
		{250, "RCPT TO:<nobody@far.example> NOTIFY=FAILURE ORCPT=rfc822;Nobody@far.example"},
		{354, "DATA"},
		{250, strings.ReplaceAll(wanted, "\r\n", "\n") + "."},
	} {
		id, err := c.Text.Cmd("%s", strings.ReplaceAll(step.line, "\n", "\r\n"))
		if err != nil {
			t.Fatal(err)
		}
		c.Text.StartResponse(id)
		_, _, err = c.Text.ReadResponse(step.want)
		c.Text.EndResponse(id)
		if err != nil {
			t.Fatalf("%.20s: %v", step.line, err)
		}
	}
	testenv.WaitFor(t, time.Minute, "the DSN arrives", func() bool { return len(hop.Messages()) > 0 })
	return readBy(t, []byte(hop.Messages()[0].Content))
}

// ourDSN returns our parsed DSN for the same rejection.
func ourDSN(t *testing.T, host string) reading {
	t.Helper()
	m := testMessage(mail.Recipient{Address: address("nobody@far.example"), Original: "rfc822;Nobody@far.example", Notify: mail.NotifyFailure})
	m.Accepted.Envelope.Return, m.Accepted.Subject = mail.ReturnHeaders, "Invoice 7"
	got := build(t, builder(), Failure, m, wanted, Status{
		Host: host, Error: event.ErrorRecipient, LastAttempt: now,
		Reply: mail.Reply{Code: 550, Enhanced: "5.1.1", Text: strings.TrimPrefix(refusal, "5.1.1 ")},
	})
	r := readBy(t, check(t, got).raw)
	if len(r.Faults) > 0 {
		t.Errorf("our DSN has format errors: %q", r.Faults)
	}
	return r
}

// Our DSN must have the same fields as a real server's DSN for the same rejection.
func TestDSNMatchesPostfix(t *testing.T) {
	hop := rejectingHop()
	theirs := bounced(t, smtptest.StartPostfix(t, hop.Start(t)), hop)
	compare(t, theirs, ourDSN(t, strings.TrimPrefix(theirs.Recipients[0]["remote-mta"], "dns; ")), map[string]bool{"status": true, "diagnostic-code": true})
}

func TestDSNMatchesExim(t *testing.T) {
	hop := rejectingHop()
	theirs := bounced(t, smtptest.StartExim(t, hop.Start(t)), hop)
	// Exim reports status 5.0.0 regardless of the reply.
	compare(t, theirs, ourDSN(t, strings.TrimPrefix(theirs.Recipients[0]["remote-mta"], "dns; ")), map[string]bool{})
}

// compare checks the per-recipient fields of two DSNs for equality. more lists further fields that this server
// writes as the RFCs specify.
func compare(t *testing.T, theirs, ours reading, more map[string]bool) {
	t.Helper()
	for _, problem := range theirs.Faults { // guards against an overly strict reader
		if !strings.HasSuffix(problem, "out of order") {
			t.Errorf("the peer's DSN has a format error: %s", problem)
		}
	}
	if len(theirs.Recipients) != 1 || len(ours.Recipients) != 1 {
		t.Fatalf("the peer's DSN has %d recipients and ours %d, want 1 each", len(theirs.Recipients), len(ours.Recipients))
	}
	same := func(name, a, b string) {
		canonical := func(s string) string {
			return strings.ToLower(strings.Join(strings.Fields(strings.NewReplacer(";", "; ", "[", "", "]", "").Replace(s)), " "))
		}
		if canonical(a) != canonical(b) {
			t.Errorf("%s: theirs %q, ours %q", name, a, b)
		}
	}
	for _, name := range []string{"final-recipient", "original-recipient", "action", "remote-mta"} {
		if theirs.Recipients[0][name] != "" {
			same(name, theirs.Recipients[0][name], ours.Recipients[0][name])
		}
	}
	for name := range more {
		same(name, theirs.Recipients[0][name], ours.Recipients[0][name])
	}
	if envelope := theirs.Message["original-envelope-id"]; envelope != "" {
		same("original-envelope-id", envelope, ours.Message["original-envelope-id"])
	}
	same("returned part", theirs.Types[2], ours.Types[2])
	same("to", strings.Trim(theirs.To, "<>"), strings.Trim(ours.To, "<>"))
	for _, line := range []string{"Subject: Invoice 7", "Message-ID: <1@corp.example>"} {
		for author, r := range map[string]reading{"they": theirs, "we": ours} {
			if !strings.Contains(r.Returned, line) {
				t.Errorf("%s do not return %q: %s", author, line, r.Returned)
			}
		}
	}
	for _, text := range []string{"nobody@far.example", "no such user here"} {
		if !strings.Contains(strings.Join(strings.Fields(ours.Words), " "), text) {
			t.Errorf("our text part lacks %q: %s", text, ours.Words)
		}
	}
}
