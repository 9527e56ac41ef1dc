package feedback

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/iotest"
)

const (
	id, otherID = "06h9c3f11c012wxxev5f", "06h9c3f11c012wxxev00"
	// returned is one of our messages as included in a bounce. Its body quotes another message.
	returned = "Return-Path: <shop@us.example>\nReceived: from relay.us.example by mx.them.example id 4XyZ12; Fri, 25 Dec 2026 12:00:01 +0000\n" +
		"Received: from app ([192.0.2.1])\n\tby relay.us.example with ESMTP id " + id + ";\n\tFri, 25 Dec 2026 12:00:00 +0000\n" +
		"To: ann@them.example,\n carl@them.example\nSubject: Your order has been delayed\n\nReceived: by relay.us.example with ESMTP id " + otherID + ";\n"
	fromDaemon = "From: MAILER-DAEMON@them.example\n"
)

// multipart is a report with a text, a part of a type, and the returned message.
func multipart(text, kind, fields string) string {
	return fromDaemon + "Content-Type: multipart/report; boundary=b\n\n--b\n\n" + text + "\n--b\nContent-Type: message/" + kind + "\n\n" + fields +
		"\n--b\nContent-Type: message/rfc822\n\n" + returned + "\n--b--\n"
}

func status(fields string) string {
	return multipart("Sorry.", "delivery-status", "Reporting-MTA: dns; mx.them.example\n\n"+fields)
}

func arf(fields string) string {
	return multipart("A complaint.", "feedback-report", "User-Agent: Desk/1\nVersion: 1\n"+fields)
}

// formatReport formats a report on one line.
func formatReport(r *Report) string {
	if r == nil {
		return "none"
	}
	text := fmt.Sprintf("%s by %q about %v", r.Complaint, r.Reporter, r.IDs)
	for _, to := range r.Recipients {
		text += "; " + to.Address.String()
		if !to.Original.IsNull() {
			text += " for " + to.Original.String()
		}
		if r.Complaint == "" {
			text += " " + to.Reply.String()
		}
	}
	return strings.ReplaceAll(strings.TrimSpace(text), id, "ID")
}

func TestRead(t *testing.T) {
	const ann = "Final-Recipient: rfc822; ann@them.example\n"
	const by = `by "mx.them.example" about [ID]; `
	for _, c := range []struct{ name, text, want string }{
		{"one of three fails", status(ann + "Action: failed\nStatus: 5.1.1\nDiagnostic-Code: smtp; 550 5.1.1 no such\n  mailbox\n\n" +
			"Final-Recipient: rfc822; bob@them.example\nAction: delayed\nStatus: 4.4.1\n\nFinal-Recipient: rfc822; carl@them.example\nAction: relayed\nStatus: 2.0.0\n"),
			by + "ann@them.example 550 5.1.1 no such mailbox"},
		{"a delay", status(ann + "Action: delayed\nStatus: 4.4.1\n"), "none"},
		{"success", status(ann + "Action: delivered\nStatus: 2.0.0\n"), "none"},
		{"given up", status(ann + "Action: Failed\nStatus: 4.4.7 (too old)\n"), by + "ann@them.example 000 4.4.7"},
		{"forwarded",
			status("Original-Recipient: rfc822;<team@them.example>\n" + ann + "Action: failed\nStatus: 5.0.0\nDiagnostic-Code: smtp; 552 5.2.2 full\n"),
			by + "ann@them.example for team@them.example 552 5.2.2 full"},
		{
			"the status is a guess",
			status(ann + "Action: failed\nStatus: 5.1.1\nDiagnostic-Code: SMTP; 550 SPF check failed\n"), by + "ann@them.example 550 SPF check failed",
		},
		{
			"the status contradicts the reply",
			status(ann + "Action: failed\nStatus: 5.1.1\nDiagnostic-Code: smtp; 550 5.7.1 no\n"), by + "ann@them.example 550 5.7.1 no",
		},
		{
			"a quoted reply without a code",
			status(ann + "Action: failed\nStatus: 5.1.1\nDiagnostic-Code: smtp; too large\n"), by + "ann@them.example 000 too large",
		},
		{
			"the reporter's words precede the reply",
			status(ann + "Action: failed\nStatus: 5.1.1\nDiagnostic-Code: X-Gateway; 5.1.1 user unknown, mx said 550 too large\n"), by + "ann@them.example 550 too large",
		},
		{"the reporter's own finding", status(ann + "Action: failed\nStatus: 5.1.1\nDiagnostic-Code: X-Unix; 67\n"), by + "ann@them.example 000 5.1.1 67"},
		{"no empty lines", status(ann + "Action: failed\nStatus: 5.2.1\nFinal-Recipient: rfc822;bob@them.example\nAction: failed\nStatus: 5.7.1\n"),
			by + "ann@them.example 000 5.2.1 ; bob@them.example 000 5.7.1"},
		{"the reason is in the text alone",
			multipart("These failed:\n\n  ann@them.example\n    Unrouteable address\n", "delivery-status", ann+"Action: failed\nStatus: 5.0.0\n"),
			`by "" about [ID]; ann@them.example 000 5.1.1 Unrouteable address`},
		{"international and encoded", fromDaemon + "Content-Type: multipart/report; boundary=b\n\n--b\nContent-Type: message/global-delivery-status\nContent-Transfer-Encoding: base64\n\n" +
			base64.StdEncoding.EncodeToString([]byte("Final-Recipient: utf-8; jörg@them.example\r\nAction: failed\r\nStatus: 5.1.1\r\n")) +
			"\n--b\nContent-Type: text/rfc822-headers; charset=x-unknown\n\n" + returned + "\n--b--\n", `by "" about [ID]; jörg@them.example 000 5.1.1`},
		{"cut off in the returned message",
			strings.TrimSuffix(status(ann+"Action: failed\nStatus: 5.1.1\n"), "\n--b--\n") + strings.Repeat("x\n", MaxParsedBytes),
			by + "ann@them.example 000 5.1.1"},
		{"a report that somebody forwards", "From: bob@them.example\nContent-Type: multipart/mixed; boundary=o\n\n--o\nContent-Type: message/rfc822\n\n" +
			status(ann+"Action: failed\nStatus: 5.1.1\n") + "\n--o--\n", "none"},

		{"addresses with colons", fromDaemon + "Subject: failure notice\n\nI could not do it.\n\n<ann@them.example>:\nNo mailbox here (#5.1.1)\n\n<bob@them.example>:\n" +
			"5.1.1.20 does not like it.\nRemote host said: 554 go away\n\n--- Below is a copy of the message.\n\n" + returned,
			`by "" about [ID]; ann@them.example 000 5.1.1 No mailbox here (#5.1.1); bob@them.example 554 go away`},
		{"a reason in brackets", fromDaemon + "Subject: Returned mail\n\n<ann@them.example>\n    (reason: 550 5.1.1 User unknown)\n\n" + returned,
			`by "" about [ID]; ann@them.example 550 5.1.1 User unknown)`},
		{"an address in a sentence", fromDaemon + "Subject: Mail delivery failed\n\nAn error came of your mail to <ann@them.example>.\n\nmx said:\n550 user unknown\n\n" + returned,
			`by "" about [ID]; ann@them.example 550 5.1.1 user unknown`},
		{"a field names them", "From: x@them.example\nX-Failed-Recipients: ann@them.example,\n bob@them.example\n\n  ann@them.example\n    (generated from team@them.example)\n    said: 550-5.7.1 no\n",
			`by "" about []; ann@them.example for team@them.example 550 5.7.1 no; bob@them.example 000`},
		{"a warning by its subject", fromDaemon + "Subject: Warning: failed so far\n\n  ann@them.example\n\n" + returned, "none"},
		{"a warning by its text", fromDaemon + "Subject: Notice\n\nAn error: it has not yet been\ndelivered.\n\n  ann@them.example\n\n" + returned, "none"},
		{"a holiday", "From: ann@them.example\nSubject: Auto: delivery failed\n\nann@them.example is away.\n\n" + returned, "none"},
		{"no message", "\x00\x01", "none"},

		{"a complaint", arf("Feedback-Type: Abuse\nOriginal-Rcpt-To: <ann@them.example>\n"), `abuse by "Desk/1" about [ID]; ann@them.example`},
		{"a complaint of nobody", arf("Feedback-Type: fraud\nOriginal-Rcpt-To: redacted@them.example\n"), `fraud by "Desk/1" about [ID]`},
		{"the recipient in the header",
			strings.Replace(arf("Feedback-Type: abuse\n"), "Return-Path:", "X-HmXmrOriginalRecipient: ann@them.example\nReturn-Path:", 1),
			`abuse by "Desk/1" about [ID]; ann@them.example`},
		{"no spam", arf("Feedback-Type: not-spam\n"), "none"},
		{"a failure of DMARC", arf("Feedback-Type: auth-failure\n"), "none"},
	} {
		r, err := Read(strings.NewReader(strings.ReplaceAll(c.text, "\n", "\r\n")))
		if got := formatReport(r); err != nil || got != c.want {
			t.Errorf("%s: Read() error %v\n got %s\nwant %s", c.name, err, got, c.want)
		}
	}
}

func TestReportsAreBounded(t *testing.T) {
	var fields, header strings.Builder
	for i := range maxRecipients + 10 {
		fmt.Fprintf(&fields, "Final-Recipient: rfc822; a%d@them.example\nAction: failed\n\n", i)
		fmt.Fprintf(&header, "Received: by x id 06h9c3f11c012wxx%04d;\n", i)
	}
	long := "Reporting-MTA: dns; " + strings.Repeat("\x1b", 5000) +
		"\n\nFinal-Recipient: rfc822; b@them.example\nAction: failed\nDiagnostic-Code: smtp; " + strings.Repeat("ü\x1b", 5000) + "\n\n"
	r, err := Read(strings.NewReader(strings.Replace(status(long+fields.String()), "Return-Path:", header.String()+"Return-Path:", 1)))
	if err != nil || len(r.Recipients) != maxRecipients || len(r.IDs) != maxIDs {
		t.Fatalf("Read() error %v, %d recipients, %d IDs, want maxRecipients and maxIDs", err, len(r.Recipients), len(r.IDs))
	}
	if text := r.Recipients[0].Reply.Text; len(text) > maxReason || len(r.Reporter) > maxReporter || strings.Contains(text+r.Reporter, "\x1b") {
		t.Errorf("reason %q and reporter %q, want both truncated and escaped", text, r.Reporter)
	}
	broken := errors.New("broken")
	if _, err := Read(iotest.ErrReader(broken)); !errors.Is(err, broken) {
		t.Errorf("Read() from a failing reader = %v, want its error", err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(status("Final-Recipient: rfc822; ann@them.example\nAction: failed\nStatus: 5.1.1\n"))
	f.Add(arf("Feedback-Type: abuse\nOriginal-Rcpt-To: ann@them.example\n"))
	f.Add(fromDaemon + "Subject: failure\n\n<ann@them.example>: 550 no\n\n" + returned)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := Read(strings.NewReader(text))
		if err != nil || r != nil && r.Complaint == "" && len(r.Recipients) == 0 {
			t.Errorf("Read() = %+v, %v, want no error and no bounce without recipients", r, err)
		}
	})
}
