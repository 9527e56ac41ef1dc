package smtptest

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"testing"
)

// step is a command and the start of its expected reply.
type step struct{ command, reply string }

// runSession starts s and runs the steps in one session. It returns when the server has closed the connection.
func runSession(t *testing.T, s *NextHop, steps []step) {
	t.Helper()
	conn, err := net.Dial("tcp", s.Start(t))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client := textproto.NewConn(conn)
	if _, _, err := client.ReadResponse(220); err != nil {
		t.Fatal(err)
	}
	for _, step := range steps {
		if err := client.PrintfLine("%s", step.command); err != nil {
			t.Fatal(err)
		}
		code, text, err := client.ReadResponse(0)
		if got := fmt.Sprintf("%d %s", code, text); !strings.HasPrefix(got, step.reply) {
			t.Fatalf("%q: got %q, %v; want %q", step.command, got, err, step.reply)
		}
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, conn)
}

func TestOnlyAcceptedMailIsRecorded(t *testing.T) {
	for _, hello := range []string{"EHLO", "LHLO"} {
		s := &NextHop{LMTP: hello == "LHLO", DSN: true, OnRcpt: RejectPrefix("no", "550 5.1.1 User unknown")}
		s.OnData = func(m Message) error {
			if m.Subject() == "deferred" {
				return ReplyError("451 4.7.28 Slow down")
			}
			return nil
		}
		runSession(t, s, []step{
			{hello + " client.example", "250"},
			{"MAIL FROM:<>", "250"},
			{"RCPT TO:<first@x.example>", "250"},
			{"DATA", "354"},
			{"Subject: deferred\r\n\r\n.", "451 4.7.28"},
			{"MAIL FROM:<ann@x.example> ENVID=7", "250"},
			{"RCPT TO:<nobody@x.example>", "550 5.1.1 User unknown"},
			{"RCPT TO:<bob@x.example> ORCPT=rfc822;b@x.example", "250"},
			{"DATA", "354"},
			{"Subject: accepted\r\n\r\n..\r\n.", "250"},
			{"MAIL FROM:<>", "250"},
			{"RCPT TO:<incomplete@x.example>", "250"},
			{"DATA", "354"},
		})
		if len(s.Messages()) != 1 || len(s.WithSubject("accepted")) != 1 || len(s.WithSubject("deferred")) != 0 {
			t.Fatalf("%s: recorded %+v, want only the accepted message", hello, s.Messages())
		}
		m := s.TakeMessages()[0]
		got := []string{m.From, m.MailOptions.EnvelopeID, strings.Join(m.To, " "), m.RcptOptions[0].OriginalRecipient, m.Content}
		want := []string{"ann@x.example", "7", "bob@x.example", "b@x.example", "Subject: accepted\r\n\r\n.\r\n"}
		if !slices.Equal(got, want) {
			t.Errorf("%s: recorded %q, want %q", hello, got, want)
		}
		if left := s.Messages(); len(left) != 0 {
			t.Errorf("%s: Take left %+v", hello, left)
		}
	}
}

func TestAuthentication(t *testing.T) {
	check := func(_, secret string) error {
		if secret != "sesame" {
			return ReplyError("535 5.7.8 Wrong secret")
		}
		return nil
	}
	plain := func(password string) string {
		return "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00ann\x00"+password))
	}
	bearer := func(token string) string {
		return "AUTH XOAUTH2 " + base64.StdEncoding.EncodeToString([]byte("user=ann\x01auth=Bearer "+token+"\x01\x01"))
	}
	s := &NextHop{OnLogin: check, OnToken: check, InsecureAuth: true, RequireAuth: true}
	s.OnMail = func(m Message) error { return ReplyError("450 4.7.1 Not now, " + m.Login) }
	for _, login := range []string{plain("sesame"), bearer("sesame")} {
		runSession(t, s, []step{
			{"EHLO client.example", "250"},
			{plain("wrong"), "535 5.7.8 Wrong secret"},
			{bearer("wrong"), "334"},
			{"", "535 5.7.8 Wrong secret"},
			{"MAIL FROM:<>", "502 5.7.0"},
			{login, "235"},
			{"MAIL FROM:<>", "450 4.7.1 Not now, ann"},
		})
	}
}
