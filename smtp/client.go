package smtp

import (
	"context"
	"time"
)

// reverseTimeout limits the reverse DNS lookup of a client. Only that client waits for it.
const reverseTimeout = 10 * time.Second

// clientName returns the client's verified reverse DNS name. A result is cached for the session, and a failure
// for the transaction.
func (s *session) clientName() (string, error) {
	if s.nameResolved || s.nameErr != nil {
		return s.client.Name, s.nameErr
	}
	ctx, cancel := context.WithTimeout(s.tracedContext(), reverseTimeout)
	defer cancel()
	name, err := s.server.o.Reverse(ctx, s.state.addr)
	if err != nil {
		s.nameErr = err
		return "", err
	}
	s.client.Name, s.nameResolved = name, true
	return name, nil
}

// requireClientName looks up the client's name if later rules need it to be stored with the message. A failed
// lookup defers the recipient, since those rules would otherwise treat the client as having no name.
func (s *session) requireClientName() error {
	if !s.tx.policy.ClientNames {
		return nil
	}
	if _, err := s.clientName(); err != nil {
		s.server.o.Log.Warn("reverse DNS lookup of the client failed", "client", s.client.IP, "error", err)
		s.server.metrics.Refused(s.conn.Context(), "policy_error")
		return policyFailed.reply()
	}
	return nil
}
