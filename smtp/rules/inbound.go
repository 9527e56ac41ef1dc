package rules

import (
	"net/netip"
	"slices"

	"quorumta/mail"
	"quorumta/policy"
)

// AcceptsInbound reports whether the rules accept mail for rcpt from unknown clients because of its domain. An open
// relay, or a rule for a local part in any domain, does not count. known supplies the results of slow lookups.
func (c *Clients) AcceptsInbound(rcpt mail.Address, listener string, known *policy.QueryCache) bool {
	return slices.ContainsFunc(unknownClients, func(family []netip.Addr) bool {
		return slices.ContainsFunc(family[:2], func(client netip.Addr) bool { // one of them might be blocked
			f := hypotheticalMail(client, listener, known)
			f.Rcpt = rcpt
			own := c.simulate(f)
			if !own.accepted {
				return false
			}
			f.Rcpt.Domain = unknownRecipient().Domain
			other := c.simulate(f)
			return !other.accepted || other.rule != own.rule
		})
	})
}
