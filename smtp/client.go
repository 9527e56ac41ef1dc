package smtp

import (
	"context"
	"time"
)

// reverseTime is how long a client's name may take to be found. The client waits,
// and nobody else.
const reverseTime = 10 * time.Second

// clientName asks for the client's name, once in a session, or in a transaction
// where nobody knew.
func (s *session) clientName() (string, error) {
	if s.reversed || s.unnamed != nil {
		return s.client.Name, s.unnamed
	}
	ctx, cancel := context.WithTimeout(s.conn.Context(), reverseTime)
	defer cancel()
	name, err := s.server.o.Reverse(ctx, s.visit.addr)
	if err != nil {
		s.unnamed = err
		return "", err
	}
	s.client.Name, s.reversed = name, true
	return name, nil
}

// nameClient has the client's name go on record for rules that come later. Where
// nobody knows it now the client is to come again: else they would be judged by a
// name that it only seems not to have.
func (s *session) nameClient() error {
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
