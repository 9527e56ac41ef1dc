package main

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/smtp/caller"
	"quorumta/smtp/wire"
)

// smtpReaders returns the test cases for the SMTP server, the SMTP client and the PROXY protocol.
func talks() []reader {
	hello := "EHLO a\r\n"
	return []reader{
		{name: "commands", shapes: append([]string{"NOOP\r\n", "MAIL FROM:<a@b.example>\r\nRSET\r\n", "MAIL FROM:<#@b.example> #=#\r\n", "RCPT TO:<#@b.example>\r\n", "AUTH #\r\n"}, lines...), before: hello, read: client},
		{name: "a command", shapes: nasty, before: hello + "MAIL FROM:<a@b.example> ", behind: "\r\n", read: client},
		{name: "content", shapes: append([]string{".\r\n.", "..\r\n", "\r\n.", "\n.\r\n"}, lines...), before: hello + "MAIL FROM:<a@b.example>\r\nRCPT TO:<a@b.example>\r\nDATA\r\n", behind: "\r\n.\r\n", read: client},
		{name: "chunks", shapes: []string{"BDAT 1\r\na", "BDAT 0\r\n"}, before: hello + "MAIL FROM:<a@b.example>\r\nRCPT TO:<a@b.example>\r\n", read: client},
		{name: "PROXY headers", shapes: append([]string{"TCP4 ", "UNKNOWN "}, nasty...), before: "PROXY TCP4 ", behind: "\r\n", read: func(s string) { _ = balanced(strings.NewReader(s)) }},
		{name: "servers' replies", shapes: append([]string{"220-#\r\n", "220-5.5.5 #\r\n"}, lines...), before: "220-b.example\r\n", behind: "220 a\r\n", read: func(s string) { _ = greeted(strings.NewReader(s)) }},
		{name: "servers' extensions", shapes: append([]string{"250-#\r\n", "250-SIZE 1\r\n", "250-AUTH #\r\n", "250-LIMITS #=1\r\n"}, nasty...), before: "250-b.example\r\n250-", behind: "\r\n250 a\r\n", read: func(s string) { _ = extended(strings.NewReader(s)) }},
	}
}

// readProxyHeader parses a PROXY protocol header from input.
func balanced(heard io.Reader) error {
	_, err := caller.BehindBalancer(scripted{Reader: heard})
	return err
}

// scriptedConn is a net.Conn that reads from a fixed script.
type scripted struct {
	net.Conn
	io.Reader
	said io.Writer // nil discards writes
}

func (s scripted) Read(b []byte) (int, error) { return s.Reader.Read(b) }
func (s scripted) Write(b []byte) (int, error) {
	if s.said == nil {
		return len(b), nil
	}
	return s.said.Write(b)
}
func (scripted) Close() error                     { return nil }
func (scripted) SetDeadline(time.Time) error      { return nil }
func (scripted) SetReadDeadline(time.Time) error  { return nil }
func (scripted) SetWriteDeadline(time.Time) error { return nil }
func (scripted) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (scripted) LocalAddr() net.Addr              { return &net.TCPAddr{} }

// The SMTP server's limits in bytes. They are lower than usual, so that input far beyond them still fits in
// memory.
const (
	mostCommand = 4096
	mostLine    = 1000
	mostMessage = 2 << 20
)

// sendToServer feeds text to the SMTP server and discards the replies.
func client(text string) { serve(strings.NewReader(text), io.Discard) }

// serveSMTP runs one SMTP server session that reads commands from input and writes replies to output.
func serve(heard io.Reader, said io.Writer) {
	wire.NewConn(context.Background(), scripted{Reader: heard, said: said}, &wire.Options{
		Hostname: "b.example", Backend: taking{}, MaxMessage: mostMessage, MaxRecipients: longest, MaxCommand: mostCommand, MaxLine: mostLine, Idle: time.Minute, Log: slog.New(slog.DiscardHandler),
	}).Serve()
}

// acceptAll is an SMTP backend and session that accepts and discards all mail.
type taking struct{}

func (taking) NewSession(*wire.Conn) (gosmtp.Session, error) { return taking{}, nil }
func (taking) Mail(string, *gosmtp.MailOptions) error        { return nil }
func (taking) Rcpt(string, *gosmtp.RcptOptions) error        { return nil }
func (taking) Reset()                                        {}
func (taking) Logout() error                                 { return nil }
func (taking) Data(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}
