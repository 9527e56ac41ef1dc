package site

import (
	"context"

	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
)

// verifier is a session of SMTP or LMTP. One goroutine uses it, and nothing is sent.
type verifier interface {
	Takes(ctx context.Context, to mail.Address) (transport.Result, error)
}

// Verifies reports whether a target has a server that can be asked about recipients.
func (s *Set) Verifies(t route.Target) bool {
	how, _ := s.transport(t)
	return len(t.Hosts) > 0 || how.Verifies
}

// Takes asks a host of the site, over a connection as mail has it, whether it takes mail for
// an address, and sends none. It returns the host's reply; a transport without a server takes
// all. A failure says why nobody could be asked, and the caller does nothing about it: the site's
// mail goes on.
func (s *Site) Takes(ctx context.Context, to mail.Address) (mail.Reply, *Failure) {
	conn, failure := s.Connect(ctx, nil)
	if failure != nil {
		return mail.Reply{}, failure
	}
	defer conn.Leave(ctx)
	inner, peer := conn, conn.Peer()
	if l, ok := conn.(*local); ok {
		inner = l.Conn
	}
	c, ok := inner.(verifier)
	if !ok {
		return mail.Reply{Code: 250}, nil
	}
	res, err := c.Takes(ctx, to)
	switch {
	case err != nil:
		return mail.Reply{}, sessionFailure(peer.Host, peer.IP, err)
	case res.Mail.Code != 0 && !res.Mail.Positive():
		// It says nothing of the address.
		return mail.Reply{}, &Failure{Kind: event.ErrorSender, Host: peer.Host, IP: peer.IP, Reply: res.Mail}
	}
	return res.Rcpts[0], nil
}
