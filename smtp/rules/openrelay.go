package rules

import (
	"net/netip"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
)

// RelayOpening describes how unknown clients get mail accepted.
type RelayOpening struct {
	// Rule accepts the mail.
	Rule string
	// Claim is what a client has to state, as in "the sender <ann@example.com>", or "" if any mail is accepted.
	Claim string
}

// RelayProbe describes the mail that FindOpening tries.
type RelayProbe struct {
	Listener, Domain string
	// Unroutable is set if no router accepts mail for Domain.
	Unroutable bool
	// IsBalancer, if not nil, reports whether a client may state its address in a PROXY header. Forged lists the
	// addresses that it tries.
	IsBalancer func(netip.Addr) bool
	Forged     []netip.Addr
	// From, if not empty, replaces the addresses of the unknown clients. Two of them must pass.
	From []netip.Addr
}

// TrustsAnyBalancer reports whether unknown clients may state their address, so that Forged matters.
func (p RelayProbe) TrustsAnyBalancer() bool {
	return p.IsBalancer != nil && p.passesForUnknownClients(p.IsBalancer)
}

// FindOpening reports whether unknown clients can send mail to a domain. They choose their sender, their HELO name and
// whether to use TLS, and pass every verification except SPF for a domain that the rules mention.
func (c *Clients) FindOpening(p RelayProbe) (RelayOpening, bool) {
	plain := hypotheticalMail(netip.Addr{}, p.Listener, policy.NewOfflineCache())
	plain.Rcpt.Domain = p.Domain
	if p.Unroutable {
		plain.Queries.AssumeUnroutable()
	}
	for _, a := range c.relayAttempts(plain, p) {
		found := RelayOpening{Claim: a.claim}
		open := p.passesForUnknownClients(func(addr netip.Addr) bool {
			input := a.input
			if !input.ClientIP.IsValid() {
				input.ClientIP = addr
			}
			s := c.simulate(input)
			found.Rule = s.rule
			return s.accepted
		})
		if open {
			return found, true
		}
	}
	return RelayOpening{}, false
}

// relayAttempt is mail that an unknown client can send, and its RelayOpening.Claim.
type relayAttempt struct {
	input policy.Input
	claim string
}

// relayAttempts returns plain and its variations. They have a client address only if it is forged.
func (c *Clients) relayAttempts(plain policy.Input, p RelayProbe) []relayAttempt {
	cleartext := plain
	cleartext.TLS = false
	bounce := plain
	bounce.Sender = mail.Address{}
	list := []relayAttempt{{plain, ""}, {cleartext, ""}, {bounce, "the sender <>"}}
	forged := policy.NewOfflineCache(plain.Queries)
	forged.AssumeForgedSender()
	for _, sample := range c.Samples {
		input := plain
		input.Sender = sample
		if strings.Contains(sample.Domain, ".") && sample.Domain != plain.Sender.Domain {
			input.Queries = forged
		}
		list = append(list, relayAttempt{input, "the sender <" + sample.String() + ">"})
		input.Helo = sample.Domain
		list = append(list, relayAttempt{input, "the HELO name " + sample.Domain})
	}
	if p.TrustsAnyBalancer() {
		for _, addr := range p.Forged {
			input := plain
			input.ClientIP = addr
			list = append(list, relayAttempt{input, "the address " + addr.String() + " in a PROXY header"})
		}
	}
	return list
}

// passesForUnknownClients reports whether two of the unknown clients of one address family pass a test, and stops at the
// second. A single one might be in a trusted network by chance.
func (p RelayProbe) passesForUnknownClients(test func(netip.Addr) bool) bool {
	families := unknownClients
	if len(p.From) > 0 {
		families = [][]netip.Addr{p.From}
	}
	return slices.ContainsFunc(families, func(family []netip.Addr) bool {
		first := slices.IndexFunc(family, test)
		return first >= 0 && slices.ContainsFunc(family[first+1:], test)
	})
}
