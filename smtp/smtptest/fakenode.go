package smtptest

import (
	"io"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// FakeNode is a fake SMTP server. It rejects the local part "no", defers recipients that start with
// "later", and accepts the rest. Like a real node, and unlike go-smtp's server, it accepts addresses without a
// domain.
type FakeNode struct {
	// MaxRecipients is the recipient limit per transaction. Reply, if set, replaces the 250 reply to the content.
	MaxRecipients int
	Reply         string
	// LostReplies is the number of messages after which it closes the connection instead of replying.
	LostReplies int
	// MaxErrors, unless it is 0, is the number of 5xx replies after which it ends a session.
	MaxErrors int
	// Extension is an additional line of the EHLO reply, or "".
	Extension string

	mu       sync.Mutex
	messages []NodeMessage
	rcpts    atomic.Int64
}

// RcptCommands returns the number of RCPT commands so far.
func (n *FakeNode) RcptCommands() int { return int(n.rcpts.Load()) }

// NodeMessage is an accepted message. From and To are the command arguments, including parameters.
type NodeMessage struct {
	From, Text string
	To         []string
}

// Messages returns the messages accepted so far.
func (n *FakeNode) Messages() []NodeMessage {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.messages)
}

// Start serves SMTP on a TCP or Unix address. It returns the bound address and a function that stops the
// server, which also runs when the test ends.
func (n *FakeNode) Start(t testing.TB, network, address string) (string, func()) {
	t.Helper()
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	var sessions sync.WaitGroup
	sessions.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			sessions.Go(func() { n.Serve(conn) })
		}
	})
	end := func() {
		_ = l.Close()
		sessions.Wait()
	}
	t.Cleanup(end)
	return l.Addr().String(), end
}

// Serve runs one SMTP session.
func (n *FakeNode) Serve(conn net.Conn) {
	c := textproto.NewConn(conn)
	defer c.Close()
	var m NodeMessage
	reply := "220 node.example ESMTP"
	rejections := 0
	for {
		if c.PrintfLine("%s", reply) != nil || reply[:3] == "221" {
			return
		}
		if reply[0] == '5' {
			rejections++
		}
		if n.MaxErrors > 0 && rejections == n.MaxErrors {
			endSession(conn)
			return
		}
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		switch verb, rest, _ := strings.Cut(line, " "); verb {
		case "EHLO":
			reply = "250-node.example\r\n250-PIPELINING\r\n250-8BITMIME\r\n250-DSN\r\n250-FUTURERELEASE 600 2026-12-21T05:00:00Z\r\n250-XQUEUEONLY\r\n250 SIZE 1000000"
			if n.Extension != "" {
				reply = strings.Replace(reply, "\r\n", "\r\n250-"+n.Extension+"\r\n", 1)
			}
		case "MAIL":
			m = NodeMessage{From: strings.TrimPrefix(rest, "FROM:")}
			reply = "250 2.1.0 Ok"
		case "RCPT":
			n.rcpts.Add(1)
			reply = n.rcptReply(strings.TrimPrefix(rest, "TO:"), len(m.To))
			if reply[0] == '2' {
				m.To = append(m.To, strings.TrimPrefix(rest, "TO:"))
			}
		case "DATA":
			reply = n.receiveData(c, &m)
			if reply == "" {
				return
			}
		case "QUIT":
			reply = "221 2.0.0 Bye"
		default:
			reply = "250 2.0.0 Ok"
		}
	}
}

// endSession sends 421 and discards the remaining input, which would otherwise reset the connection.
func endSession(conn net.Conn) {
	_, _ = io.WriteString(conn, "421 4.7.0 Too many errors, closing\r\n")
	if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, conn)
	}
}

// rcptReply returns the reply to RCPT, given the number of recipients already accepted.
func (n *FakeNode) rcptReply(to string, acceptedCount int) string {
	switch {
	case strings.HasPrefix(to, "<no@"), strings.HasPrefix(to, "<no>"):
		return "550-5.1.1 nobody has\r\n550 5.1.1 that name"
	case strings.HasPrefix(to, "<later"):
		return "451 4.7.1 later"
	case acceptedCount == n.MaxRecipients:
		return "452 4.5.3 too many"
	}
	return "250 2.1.5 Ok"
}

// receiveData reads the message content and returns the final reply, or "" if the connection failed.
func (n *FakeNode) receiveData(c *textproto.Conn, m *NodeMessage) string {
	if c.PrintfLine("354 go on") != nil {
		return ""
	}
	text, err := io.ReadAll(c.DotReader())
	if err != nil {
		return ""
	}
	if n.Reply != "" {
		return n.Reply
	}
	m.Text = string(text)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.messages = append(n.messages, *m)
	if len(n.messages) <= n.LostReplies {
		return ""
	}
	return "250 2.0.0 Ok: queued as x1"
}
