package e2e

import (
	"strings"
	"sync/atomic"

	"quorumta/internal/test/certs"
	"quorumta/internal/test/nexthop"
)

// deferringHop is a next hop that rejects "bad" recipients, and defers "later" ones until open is set.
type deferringHop struct {
	nexthop.Server
	open atomic.Bool
}

func newDeferringHop() *deferringHop {
	hop := new(deferringHop)
	hop.OnRcpt = func(_ nexthop.Message, to string) error {
		switch {
		case strings.HasPrefix(to, "bad"):
			return nexthop.Reply("550 5.1.1 nobody here")
		case strings.HasPrefix(to, "later") && !hop.open.Load():
			return nexthop.Reply("451 4.2.0 not now")
		}
		return nil
	}
	return hop
}

// rejectGone rejects the user "gone" in every domain.
var rejectGone = nexthop.RejectPrefix("gone@", "550 5.1.1 Nobody here has that name")

// newSmarthost returns a next hop that requires TLS and the given login, and rejects the user "gone".
func newSmarthost(cert *certs.Cert, user, password string) *nexthop.Server {
	login := func(givenUser, givenPassword string) error {
		return loginReply(givenUser == user && givenPassword == password)
	}
	return &nexthop.Server{TLS: cert.Config(), RequireAuth: true, OnLogin: login, OnRcpt: rejectGone}
}

// loginReply returns a next hop's reply to valid or invalid credentials.
func loginReply(valid bool) error {
	if valid {
		return nil
	}
	return nexthop.Reply("535 5.7.8 Authentication failed")
}
