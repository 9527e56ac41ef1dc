package site

import (
	"context"

	"quorumta/delivery/failover"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
)

// verifier is an SMTP or LMTP session that can check a recipient without sending mail. It is used by one
// goroutine.
type verifier interface {
	ProbeRecipient(ctx context.Context, to mail.Address) (transport.Result, error)
}

// CanVerify reports whether a target has a server that can verify recipients.
func (s *Set) CanVerify(t route.Target) bool {
	settings, _ := s.transport(t)
	return len(t.Hosts) > 0 || settings.CanVerify
}

// VerifyRecipient connects as a delivery would and returns the host's reply to RCPT for the address, without sending
// mail. A transport without a server accepts every address. A failure means that the check could not be made;
// callers do not report it to RecordConnectionFailure, so delivery continues.
func (s *Site) VerifyRecipient(ctx context.Context, to mail.Address) (mail.Reply, *Failure) {
	conn, failure := s.Connect(ctx, nil)
	if failure != nil {
		return mail.Reply{}, failure
	}
	defer conn.Close(ctx)
	inner := conn
	peer := conn.Peer()
	if l, ok := conn.(*localConn); ok {
		inner = l.Conn
	}
	c, ok := inner.(verifier)
	if !ok {
		return mail.Reply{Code: 250}, nil
	}
	res, err := c.ProbeRecipient(ctx, to)
	switch {
	case err != nil:
		return mail.Reply{}, sessionFailure(peer.Host, peer.IP, err)
	case res.Mail.Code != 0 && !res.Mail.Positive():
		// A rejected MAIL command says nothing about the recipient.
		return mail.Reply{}, &Failure{Kind: event.ErrorSender, Host: peer.Host, IP: peer.IP, Reply: res.Mail}
	case res.Rcpts[0].Permanent() && TryOn(conn).Level > failover.Best && !s.Classify(event.ErrorRecipient, res.Rcpts[0]).RejectsRecipient():
		// The host may object only to the downgraded session.
		return mail.Reply{}, &Failure{Kind: event.ErrorTLS, Host: peer.Host, IP: peer.IP, Reply: res.Rcpts[0]}
	}
	return res.Rcpts[0], nil
}
