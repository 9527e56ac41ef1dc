package demo

import (
	"sync/atomic"
	"testing"

	"quorumta/smtp/smtptest"
)

// nextHop is an SMTP server whose reply to RCPT a test can change.
type nextHop struct {
	address   string
	server    *smtptest.NextHop
	rcptReply atomic.Value // a string
}

// startNextHop starts a server that accepts all mail.
func startNextHop(t *testing.T) *nextHop { return serveNextHop(t, new(smtptest.NextHop)) }

// startSmarthost starts a server that offers AUTH PLAIN without TLS, and accepts only the given login.
func startSmarthost(t *testing.T, user, password string) *nextHop {
	login := func(givenUser, givenPassword string) error {
		if givenUser != user || givenPassword != password {
			return smtptest.ReplyError("535 5.7.8 Wrong password")
		}
		return nil
	}
	return serveNextHop(t, &smtptest.NextHop{InsecureAuth: true, OnLogin: login})
}

func serveNextHop(t *testing.T, server *smtptest.NextHop) *nextHop {
	h := &nextHop{server: server}
	server.OnRcpt = func(smtptest.Message, string) error {
		if line, _ := h.rcptReply.Load().(string); line != "" {
			return smtptest.ReplyError(line)
		}
		return nil
	}
	h.address = server.Start(t)
	return h
}

// setRcptReply sets the reply to RCPT. "" restores the positive one.
func (h *nextHop) setRcptReply(line string) { h.rcptReply.Store(line) }
