package breaker

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
)

const (
	// Limits on the remembered domains and senders, on a domain's envelopes, and on one sender's part of those.
	maxDomains   = 32
	maxSenders   = 32
	maxPerDomain = 4
	maxPerSender = 2
	// A rejection is compared with this many previously accepted envelopes in its own domain, and in other domains.
	sameDomainProbes  = 2
	otherDomainProbes = 4
)

// Envelope is a sender and a recipient, as the hop sees them.
type Envelope struct{ From, To mail.Address }

// Clone returns a copy of e that does not keep its message in memory.
func (e Envelope) Clone() Envelope { return Envelope{cloneAddress(e.From), cloneAddress(e.To)} }

// recentDeliveries remembers what the hop has accepted. The Breaker's mutex guards it.
type recentDeliveries struct {
	// domains and senders are in the order of their last delivery, newest first.
	domains []*domainDeliveries
	senders []acceptedSender
	// lastDeliveredAt is when the last successful transaction began.
	lastDeliveredAt time.Time
}

// domainDeliveries holds the accepted envelopes for one recipient domain, newest first.
type domainDeliveries struct {
	name      string
	envelopes []Envelope
	// delivered is when the last successful transaction began.
	delivered time.Time
}

// acceptedSender holds the result of senderOf for a queued sender, and the return path that the hop saw.
type acceptedSender struct {
	name string
	path mail.Address
}

// add records a delivery in a transaction that began at the given time.
func (c *recentDeliveries) add(r *Result, began time.Time) {
	e := r.Envelope.Clone()
	sender := acceptedSender{senderOf(r.QueuedEnvelope.From), e.From}
	c.senders = slices.DeleteFunc(c.senders, func(s acceptedSender) bool { return s.name == sender.name })
	c.senders = prepend(c.senders, sender, maxSenders)
	d := c.find(domainOf(r.QueuedEnvelope.To))
	if d == nil {
		d = &domainDeliveries{name: strings.Clone(domainOf(r.QueuedEnvelope.To))}
	}
	c.domains = slices.DeleteFunc(c.domains, func(x *domainDeliveries) bool { return x == d })
	c.domains = prepend(c.domains, d, maxDomains)
	d.delivered = timeutil.Later(d.delivered, began)
	c.lastDeliveredAt = timeutil.Later(c.lastDeliveredAt, began)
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

// remove forgets the accepted envelopes for a recipient.
func (c *recentDeliveries) remove(domain string, to mail.Address) {
	if d := c.find(domain); d != nil {
		d.envelopes = slices.DeleteFunc(d.envelopes, func(e Envelope) bool { return e.To == to })
	}
}

// find returns the deliveries for a domain, or nil.
func (c *recentDeliveries) find(domain string) *domainDeliveries {
	for _, d := range c.domains {
		if d.name == domain {
			return d
		}
	}
	return nil
}

// deliveredTo returns when the last successful transaction for a domain began, or the zero time.
func (c *recentDeliveries) deliveredTo(domain string) time.Time {
	if d := c.find(domain); d != nil {
		return d.delivered
	}
	return time.Time{}
}

// knowsSender reports whether the hop has recently accepted mail from a sender.
func (c *recentDeliveries) knowsSender(name string) bool {
	return slices.ContainsFunc(c.senders, func(s acceptedSender) bool { return s.name == name })
}

// isSenderDomain reports whether our senders use a domain, one of its subdomains or its parent. The hop probably accepts
// such a domain from anybody.
func (c *recentDeliveries) isSenderDomain(domain string) bool {
	return slices.ContainsFunc(c.senders, func(s acceptedSender) bool { return AreRelated(domainOf(s.path), domain) })
}

// AreRelated reports whether two domains are equal, or one is a subdomain of the other.
func AreRelated(a, b string) bool {
	within := func(name, parent string) bool {
		rest, found := strings.CutSuffix(name, parent)
		return found && (rest == "" || strings.HasSuffix(rest, "."))
	}
	return within(a, b) || within(b, a)
}

// deliveredSinceChecker returns a function that reports whether the hop has accepted comparable mail since a failure,
// which puts the blame on the failed mail. That takes a delivery for the same domain, or for the needed number of
// outside domains (those unrelated to our senders), in transactions that began after the failure.
func (c *recentDeliveries) deliveredSinceChecker(needed int) func(domain string, failedAt time.Time) bool {
	var times []time.Time
	for _, d := range c.domains {
		if len(times) < needed && !c.isSenderDomain(d.name) {
			times = append(times, d.delivered)
		}
	}
	var relayedAt time.Time
	if len(times) == needed {
		relayedAt = slices.MinFunc(times, time.Time.Compare)
	}
	return func(domain string, failedAt time.Time) bool {
		return c.lastDeliveredAt.After(failedAt) && (relayedAt.After(failedAt) || c.deliveredTo(domain).After(failedAt))
	}
}

// probeSelection holds the envelopes that probes offer for comparison with one rejection.
type probeSelection struct {
	// sameDomain are in the rejected recipient's domain. outside and inside have one envelope for each of the other
	// domains; inside has those related to our senders' domains.
	sameDomain, outside, inside []Envelope
	// otherSender has the rejected recipient with another sender, if one is known.
	otherSender []Envelope
}

// selectFor returns the previously accepted envelopes with which to probe the hop after the rejection r, preferring
// those of other senders.
func (c *recentDeliveries) selectFor(r *Result) (s probeSelection) {
	ownLast := func(x Envelope) int {
		if sameSender(x.From, r.From) {
			return 1
		}
		return 0
	}
	for _, d := range c.domains {
		usable := slices.DeleteFunc(slices.Clone(d.envelopes), func(x Envelope) bool { return x.To == r.To })
		if len(usable) == 0 {
			continue
		}
		slices.SortStableFunc(usable, func(a, b Envelope) int { return cmp.Compare(ownLast(a), ownLast(b)) })
		switch {
		case d.name == domainOf(r.QueuedEnvelope.To):
			s.sameDomain = usable[:min(len(usable), sameDomainProbes)]
		case d.name == domainOf(r.From) || c.isSenderDomain(d.name):
			s.inside = append(s.inside, usable[0])
		default:
			s.outside = append(s.outside, usable[0])
		}
	}
	s.outside = s.outside[:min(len(s.outside), otherDomainProbes)]
	s.inside = s.inside[:min(len(s.inside), otherDomainProbes-len(s.outside))]
	if i := slices.IndexFunc(c.senders, func(x acceptedSender) bool { return !sameSender(x.path, r.From) }); i >= 0 {
		s.otherSender = []Envelope{{c.senders[i].path, r.To}}
	}
	return s
}

// isExempt reports whether hosts commonly accept e even from a client that they refuse (RFC 5321, section 4.5.1).
func isExempt(e Envelope) bool {
	return e.From.IsNull() || strings.EqualFold(e.To.Local, "postmaster") || strings.EqualFold(e.To.Local, "abuse")
}

// senderOf returns a return path without the part that varies by recipient (VERP), or "" for the null sender.
func senderOf(a mail.Address) string {
	if a.IsNull() {
		return ""
	}
	local, _, _ := strings.Cut(a.Local, "+")
	if strings.Contains(local, "=") {
		local = "="
	}
	return strings.ToLower(local + "@" + a.Domain)
}

// sameSender reports whether two return paths belong to the same sender.
func sameSender(a, b mail.Address) bool { return a == b || senderOf(a) == senderOf(b) }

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
