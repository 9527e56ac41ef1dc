package smtp

import (
	"context"
	"slices"
	"time"

	"quorumta/policy/filter"
)

const (
	// reverseTimeout limits the reverse DNS lookup of a client. Only that client waits for it.
	reverseTimeout = 10 * time.Second
	// optionalReverseTimeout applies instead if the mail proceeds without the name. The resolver finishes the
	// query in the background, so that a later connection can find the answer in its cache.
	optionalReverseTimeout = 2 * time.Second
)

// clientName returns the client's verified reverse DNS name. A result is cached for the session, and a failure
// for the transaction.
func (s *session) clientName() (string, error) {
	if s.nameErr == nil {
		s.nameErr = s.resolveClientName(reverseTimeout)
	}
	return s.client.Name, s.nameErr
}

// resolveClientName sets s.client.Name, unless the session has already resolved it.
func (s *session) resolveClientName(timeout time.Duration) error {
	if s.nameResolved || s.endpoint.Options.NoReverseDNS {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.tracedContext(), timeout)
	defer cancel()
	name, err := s.server.o.LookupReverse(ctx, s.state.addr)
	if err != nil {
		return err
	}
	s.client.Name = name
	s.nameResolved = true
	return nil
}

// clientNameForFilters returns the client's name if one of the filters uses it, and whether its lookup has failed.
// As in Postfix and Exim, the filters then run without a name. A connection waits in vain at most once, and a rule
// that needs the name still gets the full timeout.
func (s *session) clientNameForFilters(chain filter.Chain) (name string, failed bool) {
	if s.nameResolved || !slices.ContainsFunc(chain, func(f filter.Configured) bool { return !f.IgnoresClient }) {
		return s.client.Name, false
	}
	if s.nameErr != nil || s.state.optionalNameFailed {
		return "", true
	}
	s.state.optionalNameFailed = s.resolveClientName(optionalReverseTimeout) != nil
	return s.client.Name, s.state.optionalNameFailed
}

// requireClientName looks up the client's name if later rules need it to be stored with the message. A failed
// lookup defers the recipient, since those rules would otherwise treat the client as having no name.
func (s *session) requireClientName() error {
	if !s.tx.policy.ClientNames {
		return nil
	}
	if _, err := s.clientName(); err != nil {
		s.server.o.Log.Warn("reverse DNS lookup of the client failed", "client", s.client.IP, "error", err)
		s.server.metrics.countRejection(s.conn.Context(), "policy_error")
		return rejectPolicyFailed.reply()
	}
	return nil
}
