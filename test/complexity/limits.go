package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"quorumta/admin/api"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/mail/header"
)

// limitCase is a test case for the maximum input size of a parser.
type limitCase struct {
	name     string
	maxBytes int
	// The input is prefix, then shape repeated, then suffix.
	prefix, shape, suffix string
	// read parses the input and returns an error if it is too long.
	read func(io.Reader) error
	// readsAll is set if the protocol requires oversized input to be read to its end and discarded.
	readsAll bool
}

// limitCases returns the size limits of the parsers of untrusted input.
func limitCases() []limitCase {
	mail := "EHLO a\r\nMAIL FROM:<a@b.example>\r\nRCPT TO:<a@b.example>\r\nDATA\r\n"
	return []limitCase{
		{name: "headers", maxBytes: 1 << 20, shape: "X: a\r\n", suffix: "\r\n", read: func(r io.Reader) error {
			_, err := header.Read(bufio.NewReader(r), 1<<20)
			return err
		}},
		{name: "a field", maxBytes: 1 << 20, prefix: "X:", shape: " a\r\n", suffix: "\r\n", read: func(r io.Reader) error {
			_, err := header.Read(bufio.NewReader(r), 1<<20)
			return err
		}},
		{name: "a server's reply", maxBytes: 4096, prefix: "220 ", shape: "a", suffix: "\r\n", read: readGreeting},
		{name: "a reply's lines", maxBytes: 256 * 7, shape: "220-a\r\n", suffix: "220 a\r\n", read: readGreeting},
		{name: "a command", maxBytes: maxCommand, prefix: "NOOP ", shape: "a", suffix: "\r\n", read: checkSMTPSession, readsAll: true},
		{name: "a line of a message", maxBytes: maxLine, prefix: mail, shape: "a", suffix: "\r\n.\r\n", read: checkSMTPSession, readsAll: true},
		{name: "a message", maxBytes: maxMessage, prefix: mail, shape: "a\r\n", suffix: ".\r\n", read: checkSMTPSession, readsAll: true},
		{name: "a PROXY header", maxBytes: 107, prefix: "PROXY UNKNOWN ", shape: "a", suffix: "\r\n", read: readProxyHeader},
		{
			name:     "a milter's packet",
			maxBytes: 1 << 20, prefix: milterNegotiation, shape: milterPacket('h', "X\x00aaa\x00"), suffix: milterPacket('c', ""), read: runMilterClient,
		},
		{name: "spamd's answer", maxBytes: 64 << 10, prefix: "SPAMD/1.1 0 EX_OK\r\nSpam: True ; 9 / 5\r\n\r\n", shape: "A,", read: runSpamdClient},
		{name: "clamd's answer", maxBytes: 4 << 10, prefix: "stream: ", shape: "a", suffix: " FOUND\x00", read: runClamdClient},
		{
			name: "rspamd's answer", maxBytes: 1 << 20, prefix: "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + `{"action":"reject","symbols":{`,
			shape: `"A":{},`, suffix: `"B":{}}}`, read: runRspamdClient,
		},
		{name: "a policy service's answer", maxBytes: 16 << 10, shape: "action=a\n", suffix: "\n", read: runPolicyClient},
		{name: "a policy service's line", maxBytes: 4 << 10, prefix: "action=", shape: "a", suffix: "\n\n", read: runPolicyClient},
		{name: "Dovecot's line", maxBytes: 16 << 10, prefix: "VERSION\t1\t1\n", shape: "a", suffix: "\nMECH\tPLAIN\nDONE\n", read: runDovecotClient},
		{name: "a request", maxBytes: 1 << 20, prefix: `{"query":"`, shape: "a", suffix: `"}`, read: serveRequest},
	}
}

// readGreeting runs the SMTP client against a server whose greeting is read from r.
func readGreeting(r io.Reader) error { return runHandshake(r, strings.NewReader("250 a\r\n")) }

// readEHLOReply runs the SMTP client against a server whose EHLO reply is read from r.
func readEHLOReply(r io.Reader) error { return runHandshake(strings.NewReader("220 a\r\n"), r) }

// runHandshake runs the SMTP client's handshake against a scripted greeting and EHLO reply.
func runHandshake(greeting, extensions io.Reader) error {
	conn, err := smtpclient.Greet(context.Background(), &lockstepConn{Reader: greeting, next: extensions}, smtpclient.Options{Hostname: "a.example"})
	if err == nil {
		conn.Close()
	}
	return err
}

// lockstepConn is a scripted connection that withholds its second reply until the client has written a
// command.
type lockstepConn struct {
	scriptedConn
	next io.Reader
}

// Write discards b and makes the second reply available.
func (c *lockstepConn) Write(b []byte) (int, error) {
	if c.next != nil {
		c.Reader = c.next
		c.next = nil
	}
	return len(b), nil
}

// Read returns the current reply. It simulates a timeout if the client reads on without sending a command.
func (c *lockstepConn) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	if err == io.EOF && c.next != nil {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// checkSMTPSession feeds r to the SMTP server and returns the first 5xx reply as an error.
func checkSMTPSession(r io.Reader) error {
	var output strings.Builder
	serveSMTP(r, &output)
	for line := range strings.Lines(output.String()) {
		if line[0] == '5' {
			return errors.New(line)
		}
	}
	return nil
}

// serveRequest passes r as a request body to the admin API's size-limited handler. It returns an error unless
// the status is 200.
func serveRequest(r io.Reader) error {
	handler := api.LimitBody(api.UnaryHandler("/a", api.MaxRequestBytes, func(context.Context, *api.SearchRequest) (*api.Result, error) {
		return &api.Result{}, nil
	}))
	request := httptest.NewRequest(http.MethodPost, "/a", r)
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		return errors.New(response.Body.String())
	}
	return nil
}

// countingReader counts the bytes read through it.
type countingReader struct {
	io.Reader
	octets int
}

// Read reads from the underlying reader and counts the bytes.
func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.octets += n
	return n, err
}

// check verifies that input below the limit is accepted, and that input ten times the limit is rejected
// without being buffered or, unless readsAll is set, read in full. It returns a description of the violation,
// or "".
func (l *limitCase) check() string {
	const allowance = 1 << 19 // allowance for buffers and sockets
	text := func(length int) string { return l.prefix + strings.Repeat(l.shape, length/len(l.shape)) + l.suffix }
	short := strings.NewReader(text(l.maxBytes * 8 / 10))
	err := error(nil)
	baseline := measureCost(func() { err = l.read(short) })
	if err != nil {
		return fmt.Sprintf("input below the limit of %d bytes was rejected: %v", l.maxBytes, err)
	}
	long := &countingReader{Reader: strings.NewReader(text(10 * l.maxBytes))}
	cost := measureCost(func() { err = l.read(long) })
	switch {
	case err == nil:
		return fmt.Sprintf("accepted %d bytes, want at most %d", long.octets, l.maxBytes)
	case long.octets > 2*l.maxBytes+allowance && !l.readsAll:
		return fmt.Sprintf("read %d bytes before rejecting the input: %v", long.octets, err)
	case cost.allocatedBytes > 2*baseline.allocatedBytes+allowance:
		return fmt.Sprintf("allocated %d bytes for rejected input, but only %d for accepted input: %v", cost.allocatedBytes, baseline.allocatedBytes, err)
	}
	return ""
}
