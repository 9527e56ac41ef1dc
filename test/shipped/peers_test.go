package shipped

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/textproto"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// waitTimeout limits every wait.
const waitTimeout = time.Minute

// waitFor polls a condition until it is true.
func waitFor(t *testing.T, description string, condition func() bool) {
	t.Helper()
	testenv.Retry(t, waitTimeout, 20*time.Millisecond, func() error {
		if !condition() {
			return errors.New("still waiting for " + description)
		}
		return nil
	})
}

// serve runs a TCP server until the test ends, and returns its address. Its clients must have stopped by then.
func serve(t *testing.T, handle func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer conn.Close()
				handle(conn)
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		running.Wait()
	})
	return l.Addr().String()
}

// scanNothing is a clamd that finds no virus.
func scanNothing(conn net.Conn) {
	in := bufio.NewReader(conn)
	if command, _ := in.ReadString(0); command != "zINSTREAM\x00" {
		_, _ = io.WriteString(conn, "PONG\x00")
		return
	}
	var size uint32
	for binary.Read(in, binary.BigEndian, &size) == nil && size > 0 {
		_, _ = in.Discard(int(size)) // the next read fails too
	}
	_, _ = io.WriteString(conn, "stream: OK\x00")
}

// message is mail as it was sent to the next hop, with its dot-stuffing.
type message struct {
	envelope []string
	content  string
}

// hop is a next hop that accepts everything and repairs nothing.
type hop struct {
	address string
	mu      sync.Mutex
	// bySession holds the messages by the ID in their recipient, and all others under strayID.
	bySession map[int][]message
}

const strayID = -1

var sessionRecipient = regexp.MustCompile(`^RCPT TO:<(?:copy-)?u(\d+)@`)

func startHop(t *testing.T) *hop {
	h := &hop{bySession: map[int][]message{}}
	h.address = serve(t, h.handle)
	return h
}

func (h *hop) handle(conn net.Conn) {
	in := bufio.NewReader(conn)
	var m message
	for reply := "220 hop.example ESMTP"; ; {
		_, _ = io.WriteString(conn, reply+"\r\n") // the next read fails too
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		path, _, _ := strings.Cut(line, ">")
		reply = "250 Ok"
		switch line[:min(4, len(line))] {
		case "EHLO":
			reply = "250-hop.example\r\n250-8BITMIME\r\n250-DSN\r\n250 SMTPUTF8"
		case "MAIL":
			m = message{envelope: []string{path + ">"}}
		case "RCPT":
			m.envelope = append(m.envelope, path+">")
		case "QUIT":
			reply = "221 Bye"
		case "DATA":
			_, _ = io.WriteString(conn, "354 Go ahead\r\n")
			for !strings.HasSuffix(m.content, "\r\n.\r\n") {
				line, err := in.ReadString('\n')
				if err != nil {
					return
				}
				m.content += line
			}
			h.add(m)
		}
	}
}

func (h *hop) add(m message) {
	id := strayID
	slices.Sort(m.envelope)
	if found := sessionRecipient.FindStringSubmatch(m.envelope[len(m.envelope)-1]); found != nil {
		id, _ = strconv.Atoi(found[1]) // it has only digits
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bySession[id] = append(h.bySession[id], m)
}

func (h *hop) messages(id int) []message {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.bySession[id])
}

// client describes how a device connects.
type client struct {
	source, server string
	// domain is the domain of its recipients.
	domain string
	// tls starts the session with STARTTLS, and login continues with AUTH.
	tls, login bool
}

// play runs a session and returns its replies as "VERB code", with the verb "." for the content. Like many devices,
// it carries on after errors.
func (c client) play(t *testing.T, s session) (replies []string) {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.source)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", c.server)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(waitTimeout)))
	in := textproto.NewConn(conn)
	send := func(text string) string {
		_, _ = io.WriteString(conn, text) // the next read fails too
		code, _, _ := in.ReadResponse(0)  // 0 if the connection is closed
		return strconv.Itoa(code)
	}
	require := func(text, want string) {
		if code := send(text); code != want {
			t.Fatalf("%s replies %s to %q, want %s", c.server, code, text, want)
		}
	}
	require("", "220")
	if c.tls {
		require("EHLO scanner\r\n", "250")
		require("STARTTLS\r\n", "220")
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		in = textproto.NewConn(conn)
	}
	if c.login {
		require("EHLO scanner\r\n", "250")
		require("AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00scanner\x00sesame"))+"\r\n", "235")
	}
	commands, content := s.script(c.domain)
	for _, command := range commands {
		code := send(command)
		replies = append(replies, strings.ToUpper(command[:4])+" "+code)
		if code == "354" {
			replies = append(replies, ". "+send(content))
		}
	}
	if slices.Contains(replies, "DATA 354") { // the server acts on any smuggled commands before it closes
		send("QUIT\r\n")
		_, _ = io.Copy(io.Discard, conn)
	}
	return replies
}

// isAccepted reports whether the replies accept a message.
func isAccepted(replies []string) bool {
	return slices.Contains(replies, ". 250") || slices.Contains(replies, "BDAT 250")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
