package smtp

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/smtp/wire"
)

// Fallback accepts the mail of the clients in ListenerOptions.FallbackQueue even if the Store cannot.
type Fallback interface {
	// Ready returns nil if a message could be accepted without the Store. It does not block.
	Ready() error
	// IsSurviving reports whether all of our own clients are entitled to it as well (PROTOCOL 75).
	IsSurviving() bool
	// Begin replaces Store.Begin for these clients.
	Begin(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, received func(mail.MessageID) []byte) (Upload, error)
}

// mayFallBack reports whether the listener entitles a client to the fallback queue.
func (p *endpoint) mayFallBack(v *connState) bool {
	return p.server.o.Fallback != nil && p.isInNetwork(v.addr, p.Options.FallbackQueue)
}

// isSurviving reports whether the node is in survival mode.
func (p *endpoint) isSurviving() bool {
	return p.server.o.Fallback != nil && p.server.o.Fallback.IsSurviving()
}

// confirmOwn reports whether a client is ours, after the lookups that the rules need. A positive result lasts for the
// connection.
func (p *endpoint) confirmOwn(c *wire.Conn) bool {
	v := connStateFrom(c.Context())
	if !v.confirmedOwn {
		certificate := p.verifyCertificate(c.TLS(), v)
		v.confirmedOwn = p.isOwnConnection(v, certificate) || p.isOwnAfterLookups(c.Context(), v, certificate)
	}
	return v.confirmedOwn
}

// rejectsConnection reports whether a network client gets 421 because this node cannot accept its mail. A full fallback
// queue gets the more specific reply 452 later. In survival mode, a client that may yet authenticate is decided on at MAIL.
func (p *endpoint) rejectsConnection(c *wire.Conn) bool {
	o := &p.server.o
	v := connStateFrom(c.Context())
	if !v.server.IsValid() || !o.Unready() {
		return false
	}
	entitled := p.mayFallBack(v) || (p.isSurviving() && (p.mayAuthenticate() || p.confirmOwn(c)))
	return !entitled || errors.Is(o.Fallback.Ready(), intake.ErrUnavailable)
}

// mayAuthenticate reports whether the listener accepts logins or client certificates.
func (p *endpoint) mayAuthenticate() bool {
	return len(p.Logins) > 0 || (p.TLSConfig != nil && p.TLSConfig.ClientAuth != tls.NoClientCert)
}

// mayFallBack reports whether the client is known to be entitled to the fallback queue.
func (s *session) mayFallBack() bool {
	return s.endpoint.mayFallBack(s.state) || (s.endpoint.isSurviving() && (s.state.confirmedOwn || s.IsOwnClient()))
}

// awaitStore waits until the client's mail can be accepted, and fails if it cannot.
func (s *session) awaitStore(ctx context.Context) error {
	o := &s.server.o
	err := o.Store.AwaitReady(ctx)
	if errors.Is(err, intake.ErrUnavailable) {
		w := s.newOutageWait("mail")
		for errors.Is(err, intake.ErrUnavailable) && w.Wait(time.Time{}) {
			err = o.Store.AwaitReady(ctx)
		}
		w.finish()
		w.addSpan(ctx)
	}
	if o.AwaitPolicy != nil && !o.AwaitPolicy() { // an outdated policy must not admit mail to the fallback queue either
		return intake.ErrUnavailable
	}
	if err == nil {
		return nil
	}
	if entitled := s.mayFallBack() || (s.endpoint.isSurviving() && s.endpoint.confirmOwn(s.conn)); !entitled {
		return err
	}
	if storeErr := o.Fallback.Ready(); storeErr != nil {
		return errors.Join(err, storeErr)
	}
	return nil
}

// beginStoring starts the upload of a message of this client.
func (s *session) beginStoring(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, received func(mail.MessageID) []byte) (Upload, error) {
	if s.mayFallBack() {
		return s.server.o.Fallback.Begin(ctx, f, w, received)
	}
	return s.server.o.Store.Begin(ctx, f, w, received)
}
