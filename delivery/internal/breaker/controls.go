package breaker

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
)

const (
	// Limits on the remembered domains and senders, on a domain's controls, and on one sender's part of those.
	maxDomains   = 32
	maxSenders   = 8
	maxPerDomain = 4
	maxPerSender = 2
	// A rejection is compared with this many controls in its own domain, and in other domains.
	nearControls = 2
	farControls  = 3
)

// Envelope is a sender and a recipient, as the hop sees them.
type Envelope struct{ From, To mail.Address }

// controls remembers what the hop has accepted. The Breaker's mutex guards it.
type controls struct {
	// domains and senders are in the order of their last delivery, newest first. The null sender is left out.
	domains []*domainControls
	senders []mail.Address
}

// domainControls holds the controls for one recipient domain, newest first.
type domainControls struct {
	name      string
	envelopes []Envelope
	// delivered is when the last successful transaction began.
	delivered time.Time
}

// add records a delivery in a transaction that began at the given time.
func (c *controls) add(e Envelope, began time.Time) {
	e = Envelope{cloneAddress(e.From), cloneAddress(e.To)}
	if !e.From.IsNull() {
		c.senders = slices.DeleteFunc(c.senders, func(a mail.Address) bool { return sameSender(a, e.From) })
		c.senders = prepend(c.senders, e.From, maxSenders)
	}
	d := c.find(domainOf(e.To))
	if d == nil {
		d = &domainControls{name: domainOf(e.To)}
	}
	c.domains = slices.DeleteFunc(c.domains, func(x *domainControls) bool { return x == d })
	c.domains = prepend(c.domains, d, maxDomains)
	d.delivered = began
	fromSender := 1
	d.envelopes = slices.DeleteFunc(d.envelopes, func(old Envelope) bool {
		if old.To == e.To {
			return true
		}
		if !sameSender(old.From, e.From) {
			return false
		}
		fromSender++
		return fromSender > maxPerSender
	})
	d.envelopes = prepend(d.envelopes, e, maxPerDomain)
}

// remove forgets the controls for a recipient.
func (c *controls) remove(to mail.Address) {
	if d := c.find(domainOf(to)); d != nil {
		d.envelopes = slices.DeleteFunc(d.envelopes, func(e Envelope) bool { return e.To == to })
	}
}

// find returns the controls for a domain, or nil.
func (c *controls) find(domain string) *domainControls {
	for _, d := range c.domains {
		if d.name == domain {
			return d
		}
	}
	return nil
}

// deliveredSince reports whether a transaction that began after t has delivered mail for the domain, or for any
// domain if that is "".
func (c *controls) deliveredSince(domain string, t time.Time) bool {
	return slices.ContainsFunc(c.domains, func(d *domainControls) bool {
		return (domain == "" || d.name == domain) && d.delivered.After(t)
	})
}

// selection holds the controls with which one rejection is compared.
type selection struct {
	// near are in the rejected recipient's domain.
	near []Envelope
	// foreign and home have one control per domain. Our senders use the domains of home, so those are probably
	// the hop's own.
	foreign, home []Envelope
	// otherSender has the rejected recipient with another sender, if one is known.
	otherSender []Envelope
}

// selectFor returns the controls for the rejection of e, preferring those of other senders.
func (c *controls) selectFor(e Envelope) (s selection) {
	ownLast := func(x Envelope) int {
		if sameSender(x.From, e.From) {
			return 1
		}
		return 0
	}
	for _, d := range c.domains {
		usable := slices.DeleteFunc(slices.Clone(d.envelopes), func(x Envelope) bool { return x.To == e.To })
		slices.SortStableFunc(usable, func(a, b Envelope) int { return cmp.Compare(ownLast(a), ownLast(b)) })
		inDomain := func(a mail.Address) bool { return domainOf(a) == d.name }
		switch {
		case len(usable) == 0:
		case inDomain(e.To):
			s.near = usable[:min(len(usable), nearControls)]
		case inDomain(e.From) || slices.ContainsFunc(c.senders, inDomain):
			s.home = append(s.home, usable[0])
		default:
			s.foreign = append(s.foreign, usable[0])
		}
	}
	s.foreign = s.foreign[:min(len(s.foreign), farControls)]
	s.home = s.home[:min(len(s.home), farControls-len(s.foreign))]
	if i := slices.IndexFunc(c.senders, func(a mail.Address) bool { return !sameSender(a, e.From) }); i >= 0 {
		s.otherSender = []Envelope{{c.senders[i], e.To}}
	}
	return s
}

// isExempt reports whether hosts commonly accept e even from a client that they refuse (RFC 5321, section 4.5.1).
func isExempt(e Envelope) bool {
	return e.From.IsNull() || strings.EqualFold(e.To.Local, "postmaster") || strings.EqualFold(e.To.Local, "abuse")
}

// sameSender reports whether two return paths are equal except for a part that varies by recipient (VERP).
func sameSender(a, b mail.Address) bool {
	stem := func(local string) string {
		local, _, _ = strings.Cut(local, "+")
		if strings.Contains(local, "=") {
			return "="
		}
		return local
	}
	return strings.EqualFold(a.Domain, b.Domain) && strings.EqualFold(stem(a.Local), stem(b.Local))
}

// domainOf returns the domain of a in the form in which domains are compared.
func domainOf(a mail.Address) string { return mail.Fold(a.Domain) }

// cloneAddress returns a copy of a that does not keep its message in memory.
func cloneAddress(a mail.Address) mail.Address {
	return mail.Address{Local: strings.Clone(a.Local), Domain: strings.Clone(a.Domain)}
}

// prepend inserts x at the front of list, and drops the last element if there would be more than limit.
func prepend[T any](list []T, x T, limit int) []T {
	return slices.Insert(list[:min(len(list), limit-1)], 0, x)
}
