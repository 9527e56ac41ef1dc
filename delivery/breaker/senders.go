package breaker

import (
	"slices"

	"quorumta/mail"
)

// RefusesOtherSenders reports whether probes have blamed a reply on the hop, and are certain to have included a
// sender other than from. b may be nil.
func (b *Breaker) RefusesOtherSenders(from mail.Address, reply mail.Reply) (found bool) {
	sender := senderOf(from)
	isOther := func(s acceptedSender) bool { return s.name != sender }
	b.eachGroup(func(g *group) {
		// Without a later delivery, the known senders are still those that the probes used.
		if g.code != reply.Code || g.enhanced != reply.Enhanced || !g.probedAt.After(b.deliveries.lastDeliveredAt) {
			return
		}
		// After the deferral of a known sender, the probes may all have been its own earlier envelopes.
		offered := g.hint != hintMailbox && (g.rejected || !b.deliveries.knowsSender(sender))
		found = found || (offered && slices.ContainsFunc(b.deliveries.senders, isOther))
	})
	return found
}
