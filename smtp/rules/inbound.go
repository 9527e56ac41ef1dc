package rules

import (
	"net/netip"
	"slices"

	"quorumta/mail"
	"quorumta/policy"
)

// AcceptsInbound reports whether the rules accept mail for rcpt from unknown clients because of its domain. An open
// relay, or a rule for a local part in any domain, does not count. queries supplies the results of slow lookups.
func (c *Clients) AcceptsInbound(rcpt mail.Address, listener string, queries *policy.QueryCache) bool {
	return slices.ContainsFunc(unknownClients, func(family []netip.Addr) bool {
		return slices.ContainsFunc(family[:2], func(client netip.Addr) bool { // one of them might be blocked
			input := hypotheticalMail(client, listener, queries)
			input.Rcpt = rcpt
			own := c.simulate(input)
			if !own.accepted {
				return false
			}
			input.Rcpt.Domain = unknownRecipient().Domain
			other := c.simulate(input)
			return !other.accepted || other.rule != own.rule
		})
	})
}
