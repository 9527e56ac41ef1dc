package e2e

import (
	"strings"
	"sync/atomic"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// deferringHop is a next hop that rejects "bad" recipients, and defers "later" ones until open is set.
type deferringHop struct {
	smtptest.NextHop
	open atomic.Bool
}

func newDeferringHop() *deferringHop {
	hop := new(deferringHop)
	hop.OnRcpt = func(_ smtptest.Message, to string) error {
		switch {
		case strings.HasPrefix(to, "bad"):
			return smtptest.ReplyError("550 5.1.1 nobody here")
		case strings.HasPrefix(to, "later") && !hop.open.Load():
			return smtptest.ReplyError("451 4.2.0 not now")
		}
		return nil
	}
	return hop
}

// rejectGone rejects the user "gone" in every domain.
var rejectGone = smtptest.RejectPrefix("gone@", "550 5.1.1 Nobody here has that name")

// newSmarthost returns a next hop that requires TLS and the given login, and rejects the user "gone".
func newSmarthost(cert *testenv.Cert, user, password string) *smtptest.NextHop {
	login := func(givenUser, givenPassword string) error {
		return loginReply(givenUser == user && givenPassword == password)
	}
	return &smtptest.NextHop{TLS: cert.Config(), RequireAuth: true, OnLogin: login, OnRcpt: rejectGone}
}

// loginReply returns a next hop's reply to valid or invalid credentials.
func loginReply(valid bool) error {
	if valid {
		return nil
	}
	return smtptest.ReplyError("535 5.7.8 Authentication failed")
}
