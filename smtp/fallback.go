package smtp

import (
	"context"
	"errors"
	"time"

	"quorumta/mail"
	"quorumta/queue/intake"
)

// Fallback accepts the mail of the clients in ListenerOptions.FallbackQueue even if the Store cannot.
type Fallback interface {
	// Ready returns nil if a message could be accepted without the Store. It does not block.
	Ready() error
	// Begin replaces Store.Begin for these clients.
	Begin(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, received func(mail.MessageID) []byte) (Upload, error)
}

// mayFallBack reports whether a client is entitled to the fallback queue.
func (p *endpoint) mayFallBack(v *connState) bool {
	return p.server.o.Fallback != nil && p.isInNetwork(v.addr, p.Options.FallbackQueue)
}

// rejectsConnection reports whether a network client gets 421 because this node cannot accept its mail. A full fallback
// queue gets the more specific reply 452 later.
func (p *endpoint) rejectsConnection(v *connState) bool {
	o := &p.server.o
	if !v.server.IsValid() || !o.Unready() {
		return false
	}
	return !p.mayFallBack(v) || errors.Is(o.Fallback.Ready(), intake.ErrUnavailable)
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
	if err == nil && o.AwaitPolicy != nil && !o.AwaitPolicy() {
		err = intake.ErrUnavailable
	}
	if err == nil || !s.endpoint.mayFallBack(s.state) {
		return err
	}
	if storeErr := o.Fallback.Ready(); storeErr != nil {
		return errors.Join(err, storeErr)
	}
	return nil
}

// beginStoring starts the upload of a message of this client.
func (s *session) beginStoring(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, received func(mail.MessageID) []byte) (Upload, error) {
	if s.endpoint.mayFallBack(s.state) {
		return s.server.o.Fallback.Begin(ctx, f, w, received)
	}
	return s.server.o.Store.Begin(ctx, f, w, received)
}
