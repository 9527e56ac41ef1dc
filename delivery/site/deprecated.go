package site

import (
	"context"
	"slices"

	"quorumta/delivery/internal/failover"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/internal/policy/providers"
	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Match returns the provider profile row that matches a reply to RCPT, or the zero Row.
//
// Deprecated: Use [Site.Classify].
func (s *Site) Match(reply mail.Reply) providers.Row {
	c := s.Classify(event.ErrorRecipient, reply)
	if c.Rule == nil {
		return providers.Row{}
	}
	row := *c.Rule
	row.Action = c.Action
	return row
}

// Others reports whether the destination has another address for a message that the tried hosts deferred.
//
// Deprecated: Delivery chooses the next address itself.
func (s *Site) Others(tried []route.Host) bool { return len(s.addressesExcept(tried)) > 0 }

// Next is like Connect but skips the tried addresses. Its failure should not count against the destination.
//
// Deprecated: Delivery chooses the next address itself.
func (s *Site) Next(ctx context.Context, policy *tlspolicy.Policy, tried []route.Host) (transport.Conn, *Failure) {
	return s.Continue(ctx, policy, &failover.History{Urgent: true}, failover.Step{Do: failover.OtherAddress, Addresses: s.addressesExcept(tried)})
}

// addressesExcept returns the destination's addresses other than the tried ones.
func (s *Site) addressesExcept(tried []route.Host) []failover.Address {
	return slices.DeleteFunc(s.Addresses(), func(a failover.Address) bool {
		return slices.ContainsFunc(tried, func(h route.Host) bool { return addressOf(h) == a })
	})
}
