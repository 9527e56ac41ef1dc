package demo

import (
	"sync/atomic"
	"testing"

	"quorumta/internal/test/nexthop"
)

// nextHop is an SMTP server whose reply to RCPT a test can change.
type nextHop struct {
	address   string
	rcptReply atomic.Value // a string
}

// startNextHop starts a server that accepts all mail.
func startNextHop(t *testing.T) *nextHop { return serveNextHop(t, new(nexthop.Server)) }

// startSmarthost starts a server that offers AUTH PLAIN without TLS, and accepts only the given login.
func startSmarthost(t *testing.T, user, password string) *nextHop {
	login := func(givenUser, givenPassword string) error {
		if givenUser != user || givenPassword != password {
			return nexthop.Reply("535 5.7.8 Wrong password")
		}
		return nil
	}
	return serveNextHop(t, &nexthop.Server{InsecureAuth: true, OnLogin: login})
}

func serveNextHop(t *testing.T, server *nexthop.Server) *nextHop {
	h := new(nextHop)
	server.OnRcpt = func(nexthop.Message, string) error {
		if line, _ := h.rcptReply.Load().(string); line != "" {
			return nexthop.Reply(line)
		}
		return nil
	}
	h.address = server.Start(t)
	return h
}

// setRcptReply sets the reply to RCPT. "" restores the positive one.
func (h *nextHop) setRcptReply(line string) { h.rcptReply.Store(line) }
