package demo

import (
	"encoding/base64"
	"net"
	"net/textproto"
	"strings"
	"sync"
	"testing"
)

// nextHop is an SMTP server whose replies a test can change.
type nextHop struct {
	address string

	mu      sync.Mutex // guards the fields below
	replies map[string]string
	// login is the only AUTH command that succeeds.
	login string
}

// startNextHop starts a server that accepts all mail.
func startNextHop(t *testing.T) *nextHop {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	h := &nextHop{address: l.Addr().String(), replies: map[string]string{}}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go h.serve(conn)
		}
	}()
	return h
}

// reply sets the reply to a command. "" restores the positive one.
func (h *nextHop) reply(verb, text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.replies[verb] = text
}

// requireLogin enables AUTH PLAIN.
func (h *nextHop) requireLogin(user, password string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.login = "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00"+user+"\x00"+password))
	h.replies["EHLO"] = "250-hop\r\n250 AUTH PLAIN"
}

// serve runs one session until the client disconnects.
func (h *nextHop) serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	c := textproto.NewConn(conn)
	for reply := "220 hop"; c.PrintfLine("%s", reply) == nil; {
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		verb, _, _ := strings.Cut(line, " ")
		h.mu.Lock()
		reply = h.replies[verb]
		login := h.login
		h.mu.Unlock()
		switch {
		case reply != "":
		case verb == "AUTH" && line == login:
			reply = "235 2.7.0 Welcome"
		case verb == "AUTH":
			reply = "535 5.7.8 Wrong password"
		case verb == "DATA":
			_ = c.PrintfLine("354 go ahead") // errors surface at the next write
			_, _ = c.ReadDotBytes()
			reply = "250 2.0.0 Queued"
		case verb == "QUIT":
			reply = "221 Bye"
		default:
			reply = "250 Ok"
		}
	}
}
