// Package testsession runs a test session: a scripted SMTP client against an in-memory server that stores
// nothing, to show how a configuration behaves. The server has stopped when Play returns.
package testsession

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/smtp"
)

// Client describes the simulated client.
type Client struct {
	// Addr is its apparent address.
	Addr netip.Addr
	// TLS encrypts the session, so that rules see TLS.
	TLS bool
	// Login is the authenticated user, or "". No password is checked.
	Login string
	// Written marks the input as a prepared script, so the message after a rejected DATA is skipped.
	Written bool
}

// replyTimeout limits the wait for a reply. Rules delay for at most a minute, and each lookup has its own
// timeout.
const replyTimeout = 5 * time.Minute

// Play sends each line of in to a server built from o, and prints both sides to out. o must have one listener;
// Play supplies the store and the connection. It returns when the input ends or the server disconnects.
func Play(ctx context.Context, o smtp.Options, c Client, in *bufio.Reader, out io.Writer) error {
	clientConn, serverConn := net.Pipe()
	defer clientConn.Close()
	listener := &singleConnListener{conns: make(chan net.Conn, 1), closed: make(chan struct{}), addr: c.Addr}
	listener.conns <- connWithAddr{serverConn, c.Addr}
	o.Store = &store{out: out}
	o.Listen = func(string) (net.Listener, error) { return listener, nil }
	p := &scriptedClient{conn: clientConn, in: in, out: out}
	if c.TLS {
		certificate, err := selfSigned(o.Hostname)
		if err != nil {
			return err
		}
		o.Listeners[0].TLS = smtp.TLSImplicit
		o.Listeners[0].TLSConfig = &tls.Config{Certificates: []tls.Certificate{certificate}}
		p.conn = tls.Client(clientConn, &tls.Config{InsecureSkipVerify: true}) // our own in-memory server
	}
	if c.Login != "" {
		o.Listeners[0].Logins = []string{"trial"}
		o.Policy.Logins = anyPasswordLogins{o.Policy.Logins}
	}
	server, err := smtp.New(o)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx) }()
	err = p.play(&c)
	cancel()
	return errors.Join(err, <-ended)
}

// scriptedClient is the scripted client.
type scriptedClient struct {
	conn    net.Conn
	replies *bufio.Reader
	in      *bufio.Reader
	out     io.Writer
}

// play sends the input and reads the replies until either side ends.
func (p *scriptedClient) play(c *Client) error {
	p.replies = bufio.NewReader(p.conn)
	code, err := p.readReply()
	if c.Login != "" && err == nil && code == "220" {
		_, err = p.command("EHLO trial.invalid")
		if err == nil {
			_, err = p.command("AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00"+c.Login+"\x00trial")))
		}
	}
	for inContent, skipsContent := false, false; err == nil; {
		line, readErr := p.in.ReadString('\n')
		line = strings.TrimRight(line, "\r\n")
		if readErr != nil && line == "" {
			return nil
		}
		switch {
		case skipsContent:
			// A script's message is skipped after a rejected DATA.
			skipsContent = line != "."
		case inContent:
			err = p.writeLine(line)
			if err == nil && line == "." {
				inContent = false
				_, err = p.readReply()
			}
		default:
			code, err = p.command(line)
			inContent = code == "354"
			skipsContent = !inContent && c.Written && strings.EqualFold(strings.TrimSpace(line), "DATA")
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) {
		return nil // the server has replied and disconnected
	}
	return err
}

// command prints and sends a command, and returns the reply code.
func (p *scriptedClient) command(line string) (code string, err error) {
	_, _ = fmt.Fprintln(p.out, "> "+line)
	if err := p.writeLine(line); err != nil {
		return "", err
	}
	return p.readReply()
}

// writeLine sends line with CRLF.
func (p *scriptedClient) writeLine(line string) error {
	_ = p.conn.SetDeadline(time.Now().Add(replyTimeout))
	_, err := io.WriteString(p.conn, line+"\r\n")
	return err
}

// readReply prints the next reply and returns its code.
func (p *scriptedClient) readReply() (code string, err error) {
	_ = p.conn.SetDeadline(time.Now().Add(replyTimeout))
	for {
		line, err := p.replies.ReadString('\n')
		if err != nil {
			return "", err
		}
		line = strings.TrimRight(line, "\r\n")
		_, _ = fmt.Fprintln(p.out, "< "+line)
		if len(line) < 4 || line[3] != '-' {
			return line[:min(3, len(line))], nil
		}
	}
}

// anyPasswordLogins accepts every password. It delegates sender authorization to the real logins.
type anyPasswordLogins struct{ real smtp.Logins }

// Check implements smtp.Logins.
func (anyPasswordLogins) Check(_ context.Context, _ []string, name, _ string) (string, error) {
	return strings.ToLower(name), nil
}

// LoginByCertificate implements smtp.Logins.
func (anyPasswordLogins) LoginByCertificate([]string, string) string { return "" }

// IsStillValid implements smtp.Logins.
func (anyPasswordLogins) IsStillValid(context.Context, []string, string, time.Time) bool { return true }

// AccountNames implements smtp.Logins.
func (anyPasswordLogins) AccountNames([]string, string, []string) []string { return nil }

// LoginOrigin implements smtp.Logins.
func (anyPasswordLogins) LoginOrigin([]string, string) string { return "" }

// MaySend implements smtp.Logins.
func (a anyPasswordLogins) MaySend(ctx context.Context, logins []string, login string, address mail.Address) (bool, error) {
	if a.real == nil {
		return true, nil
	}
	return a.real.MaySend(ctx, logins, login, address)
}
