package main

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/smtp"
	"quorumta/smtp/wire"
)

// smtpCases returns the test cases for the SMTP server, the SMTP client and the PROXY protocol.
func smtpCases() []parserCase {
	hello := "EHLO a\r\n"
	return []parserCase{
		{
			name: "commands", shapes: append([]string{
				"NOOP\r\n", "MAIL FROM:<a@b.example>\r\nRSET\r\n", "MAIL FROM:<#@b.example> #=#\r\n", "RCPT TO:<#@b.example>\r\n", "AUTH #\r\n",
			}, lineShapes...),
			prefix: hello, read: sendToServer,
		},
		{name: "a command", shapes: hostileShapes, prefix: hello + "MAIL FROM:<a@b.example> ", suffix: "\r\n", read: sendToServer},
		{
			name: "content", shapes: append([]string{".\r\n.", "..\r\n", "\r\n.", "\n.\r\n"}, lineShapes...),
			prefix: hello + "MAIL FROM:<a@b.example>\r\nRCPT TO:<a@b.example>\r\nDATA\r\n", suffix: "\r\n.\r\n", read: sendToServer,
		},
		{
			name: "chunks", shapes: []string{"BDAT 1\r\na", "BDAT 0\r\n"}, prefix: hello + "MAIL FROM:<a@b.example>\r\nRCPT TO:<a@b.example>\r\n",
			read: sendToServer,
		},
		{
			name: "PROXY headers", shapes: append([]string{"TCP4 ", "UNKNOWN "}, hostileShapes...), prefix: "PROXY TCP4 ",
			suffix: "\r\n", read: func(s string) { _ = readProxyHeader(strings.NewReader(s)) },
		},
		{
			name: "servers' replies", shapes: append([]string{"220-#\r\n", "220-5.5.5 #\r\n"}, lineShapes...), prefix: "220-b.example\r\n",
			suffix: "220 a\r\n", read: func(s string) { _ = readGreeting(strings.NewReader(s)) },
		},
		{
			name: "servers' extensions", shapes: append([]string{"250-#\r\n", "250-SIZE 1\r\n", "250-AUTH #\r\n", "250-LIMITS #=1\r\n"}, hostileShapes...),
			prefix: "250-b.example\r\n250-", suffix: "\r\n250 a\r\n", read: func(s string) { _ = readEHLOReply(strings.NewReader(s)) },
		},
	}
}

// readProxyHeader parses a PROXY protocol header from input.
func readProxyHeader(input io.Reader) error {
	_, err := smtp.ReadProxyHeader(scriptedConn{Reader: input})
	return err
}

// scriptedConn is a net.Conn that reads from a fixed script.
type scriptedConn struct {
	net.Conn
	io.Reader
	output io.Writer // nil discards writes
}

// Read reads from the script.
func (s scriptedConn) Read(b []byte) (int, error) { return s.Reader.Read(b) }

// Write copies b to output, or discards it if output is nil.
func (s scriptedConn) Write(b []byte) (int, error) {
	if s.output == nil {
		return len(b), nil
	}
	return s.output.Write(b)
}
func (scriptedConn) Close() error                     { return nil }
func (scriptedConn) SetDeadline(time.Time) error      { return nil }
func (scriptedConn) SetReadDeadline(time.Time) error  { return nil }
func (scriptedConn) SetWriteDeadline(time.Time) error { return nil }
func (scriptedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (scriptedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }

// The SMTP server's limits in bytes. They are lower than usual, so that input far beyond them still fits in
// memory.
const (
	maxCommand = 4096
	maxLine    = 1000
	maxMessage = 2 << 20
)

// sendToServer feeds text to the SMTP server and discards the replies.
func sendToServer(text string) { serveSMTP(strings.NewReader(text), io.Discard) }

// serveSMTP runs one SMTP server session that reads commands from input and writes replies to output.
func serveSMTP(input io.Reader, output io.Writer) {
	wire.NewConn(context.Background(), scriptedConn{Reader: input, output: output}, &wire.Options{
		Hostname: "b.example", Backend: acceptAll{}, MaxMessageBytes: maxMessage, MaxRecipients: noLimit,
		MaxCommandBytes: maxCommand, MaxLineBytes: maxLine, IdleTimeout: time.Minute, Log: slog.New(slog.DiscardHandler),
	}).Serve()
}

// acceptAll is an SMTP backend and session that accepts and discards all mail.
type acceptAll struct{}

func (acceptAll) NewSession(*wire.Conn) (wire.Session, error) { return acceptAll{}, nil }
func (acceptAll) Mail(string, *gosmtp.MailOptions) error      { return nil }
func (acceptAll) Rcpt(string, *gosmtp.RcptOptions) error      { return nil }

func (acceptAll) IsOwnClient() bool    { return false }
func (acceptAll) Unknown(string) error { return nil }
func (acceptAll) Reset()               {}
func (acceptAll) Logout() error        { return nil }

// Data reads and discards the message.
func (acceptAll) Data(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}
