package wire

import (
	"io"
	"net"
	"strings"
	"testing"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/smtp/smtptest"
)

// These tests show the limitations of go-smtp for which docs/internals/design.md prefers our own protocol code. If an
// update of go-smtp makes one fail, reconsider that decision.

// runGoSMTPSession sends input to go-smtp's server, and returns its replies and the content that it has accepted.
func runGoSMTPSession(t *testing.T, input string) (replies, content string) {
	t.Helper()
	server := &smtptest.NextHop{}
	conn, err := net.Dial("tcp", server.Start(t))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, input); err != nil {
		t.Fatal(err)
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(conn)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range server.Messages() {
		content += m.Content
	}
	return string(text), content
}

func TestGoSMTPServerMisreadsLineEndings(t *testing.T) {
	for _, c := range []struct{ name, data, accepted string }{
		{"the end of data after CR CR LF is missed", "a\r\r\n.\r\nNOOP\r\n.\r\n", "a\r\r\n.\r\nNOOP\r\n"},
		{"a CR after a leading dot is dropped", ".\rb\r\n.\r\n", "b\r\n"},
		{"a bare LF neither ends a line nor is refused", "a\n.\nb\r\n.\r\n", "a\n.\nb\r\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			input := begin4 + "DATA\r\n" + c.data
			if _, content := runGoSMTPSession(t, input); content != c.accepted {
				t.Errorf("go-smtp now accepts %q instead of %q", content, c.accepted)
			}
			b := &recorder{}
			replies, _ := runSession(input, 1<<20, testOptions(b))
			if len(b.all()) > 0 || !strings.Contains(codes(replies), "354 5") {
				t.Errorf("our server does not refuse the message: %s", replies)
			}
		})
	}
}

func TestGoSMTPClientLacksPipeliningAndChunking(t *testing.T) {
	client, err := gosmtp.Dial(new(smtptest.NextHop).Start(t))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var dialogue strings.Builder
	client.DebugWriter = &dialogue
	if err := client.SendMail("a@x", []string{"b@x", "c@x"}, strings.NewReader("text\r\n")); err != nil {
		t.Fatal(err)
	}
	// Although both extensions are offered, the client awaits each reply and uses DATA.
	for _, want := range []string{"PIPELINING", "CHUNKING", "RCPT TO:<b@x>\r\n250 ", "RCPT TO:<c@x>\r\n250 ", "DATA\r\n354 "} {
		if !strings.Contains(dialogue.String(), want) {
			t.Errorf("the dialogue no longer has %q:\n%s", want, &dialogue)
		}
	}
}
