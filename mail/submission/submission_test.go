package submission

import (
	"bufio"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
)

const added = "Date: Mon, 21 Dec 2026 04:00:00 +0100\r\nMessage-ID: <x1@web1.corp.example>\r\n"

func completed(t *testing.T, r *Rules, text string, from mail.Address, utf8 bool) string {
	t.Helper()
	h, err := header.Read(bufio.NewReader(strings.NewReader(text)), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	at := time.Date(2026, 12, 21, 4, 0, 0, 0, time.FixedZone("", 3600))
	out := r.CompleteHeader(h, Origin{From: from, ID: "x1", At: at, UTF8: utf8})
	if again := r.CompleteHeader(out, Origin{ID: "x2", UTF8: utf8}); string(again.Bytes()) != string(out.Bytes()) {
		t.Errorf("a second call of Header() changed the result:\n%s", again.Bytes())
	}
	return strings.TrimSuffix(string(out.Bytes()), "\r\n")
}

func TestHeaderIsCompleted(t *testing.T) {
	const whole = "From: a@b.example\r\n" + added
	root := mail.Address{Local: "root", Domain: "web1.corp.example"}
	for name, x := range map[string]struct {
		text, want string
		from       mail.Address
		utf8       bool
	}{
		"all there":     {whole + "X: 1\r\n", whole + "X: 1\r\n", root, false},
		"nothing there": {"Subject: x\r\n", "Subject: x\r\nFrom: root@web1.corp.example\r\n" + added, root, false},
		"no header":     {"", "From: root@web1.corp.example\r\n" + added, root, false},
		"no sender":     {"", "From: MAILER-DAEMON@web1.corp.example\r\n" + added, mail.Address{}, false},
		"odd sender":    {"", "From: \"night shift\"@b.example\r\n" + added, mail.Address{Local: "night shift", Domain: "b.example"}, false},
		"no field":      {"Subject: x\r\nhello\r\n", "Subject: x\r\nFrom: root@web1.corp.example\r\n" + added + "hello\r\n", root, false},
		"bare names": {
			whole + "Sender: (x) root\r\nReply-To: <ops>,\r\n b@c.example, \"night shift\"\r\nTo: Ops: ann, bob (Bob);, undisclosed:;\r\ncc: <>\r\nBCC:\r\nSubject: root\r\n",
			whole + "Sender: (x) root@web1.corp.example\r\nReply-To: <ops@web1.corp.example>,\r\n b@c.example, \"night shift\"\r\nTo: Ops: ann@web1.corp.example, bob@web1.corp.example (Bob);, undisclosed:;\r\ncc: <>\r\nBCC:\r\nSubject: root\r\n", root, false},
		"cron's":     {added + "From: root (Cron Daemon)\r\n", added + "From: root@web1.corp.example (Cron Daemon)\r\n", root, false},
		"no address": {whole + "To: Only A Name\r\n", whole + "To: Only A Name\r\n", root, false},
		"8 bits":     {added + "From: Günther Öl <root>\r\n", added + "From: =?utf-8?q?G=C3=BCnther_=C3=96l?= <root@web1.corp.example>\r\n", root, false},
		"quoted": {
			added + "From: \"Günther \\\"G\\\"\" <root>, ann\r\n",
			added + "From: =?utf-8?q?G=C3=BCnther_=22G=22?= <root@web1.corp.example>, ann@web1.corp.example\r\n", root, false,
		},
		"8 bits, told": {added + "From: Günther <root>\r\n", added + "From: Günther <root@web1.corp.example>\r\n", root, true},
		"old code":     {added + "From: G\xfcnther <root>\r\n", added + "From: G\xfcnther <root>\r\n", root, false},
		"sent on": {
			whole + "Resent-To: ann\r\nResent-From: bob\r\n",
			"Resent-Date: Mon, 21 Dec 2026 04:00:00 +0100\r\nResent-Message-ID: <x1@web1.corp.example>\r\n" +
				whole + "Resent-To: ann@web1.corp.example\r\nResent-From: bob@web1.corp.example\r\n", root, false},
		"taken out": {whole + "Received: a\r\n b\r\nbcc: x@y.example\r\nX-Internal-Host: a\r\nX-Inter: b\r\n", whole + "X-Inter: b\r\n", root, false},
		"long":      {whole + "To: " + strings.Repeat("x", 970) + " <ann>\r\n", whole + "To: " + strings.Repeat("x", 970) + " <ann>\r\n", root, false},
	} {
		r := &Rules{Domain: "web1.corp.example"}
		if name == "taken out" {
			r.Remove = []string{"received", "Bcc", "X-Internal-*"}
		}
		if got := completed(t, r, x.text+"\r\nbody", x.from, x.utf8); got != x.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, x.want)
		}
	}
}

func TestEnvelopeAddressesAreQualified(t *testing.T) {
	r := &Rules{Domain: "web1.corp.example"}
	for address, want := range map[string]string{
		"": "", "root": "root@web1.corp.example", "Postmaster": "Postmaster", "a@b.example": "a@b.example",
		`"night shift"`: `"night shift"@web1.corp.example`, "night shift": "night shift", "a@": "a@", "a b@c": "a b@c",
	} {
		if got := r.QualifyRecipient(address); got != want {
			t.Errorf("Recipient(%s) = %s, want %s", address, got, want)
		}
		if address == "Postmaster" {
			want = "Postmaster@web1.corp.example"
		}
		if got := r.QualifySender(address); got != want {
			t.Errorf("Sender(%s) = %s, want %s", address, got, want)
		}
	}
}

func TestDisplayNameIsEncodedSafely(t *testing.T) {
	ann := mail.Address{Local: "ann"}
	for name, want := range map[string]string{
		"":                     "From: ann\r\n",
		"Ann Example":          "From: Ann Example <ann>\r\n",
		`Dr. "A", Example \`:   `From: "Dr. \"A\", Example \\" <ann>` + "\r\n",
		"Günther":              "From: =?utf-8?q?G=C3=BCnther?= <ann>\r\n",
		"Ann\r\nBcc: x@y\x00 ": "From: \"Ann Bcc: x@y\" <ann>\r\n",
	} {
		r := &Rules{Domain: "web1.corp.example", LeaveUnqualified: true}
		h := r.CompleteHeader(header.Header{"To: bob\r\n"}, Origin{From: ann, Name: name, ID: "x1"})
		if h.Get("From") != header.Field(want) || h.Get("To") != "To: bob\r\n" || h.Get("Message-ID") != "Message-ID: <x1@web1.corp.example>\r\n" {
			t.Errorf("Header() with the name %q =\n%s\nwant %q, To unchanged and a Message-ID", name, h.Bytes(), want)
		}
	}
}
