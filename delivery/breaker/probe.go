package breaker

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// maxProbes limits the probes after one transaction. Servers disconnect clients that cause many errors.
	maxProbes = 8
	// A working hop is probed after probeBurst unknown users or deferrals at once, and then after one per probeInterval
	// or per streakRecipients in a row.
	probeBurst    = 5
	probeInterval = 5 * time.Second
)

// Probe offers an envelope to the hop without DATA. It returns the reply to MAIL if that is negative, and
// otherwise the reply to RCPT. It returns the zero Reply if there is none.
type Probe func(Envelope) mail.Reply

// finding is what the evidence says about a rejection.
type finding uint8

const (
	inconclusive finding = iota
	mailAtFault
	hopAtFault
)

// investigate decides whether the mail or the hop is at fault for the failure r. It uses other deliveries and earlier
// probes if it can, and otherwise probes the hop, within a rate limit. It records the result of the probes in the
// failure's group.
func (b *Breaker) investigate(t *Transaction, r *Result, h hint, p *prober) finding {
	envelopeReply := r.Kind == event.ErrorSender || r.Kind == event.ErrorRecipient
	if !r.Rejected && (!envelopeReply || h == hintLimit || t.Delegated || r.isRepeated()) {
		return inconclusive
	}
	// A helper or a second upstream sees rejected mail but not the deliveries in between, so only its probes can
	// contradict the first rejection.
	fallback := inconclusive
	confirming := r.Rejected && SameCodes(r.OtherNodeReply, r.Reply)
	if confirming {
		fallback = mailAtFault
	}
	neighborDelivered := slices.ContainsFunc(t.Results, func(x Result) bool {
		return x.Reply.Positive() && domainOf(x.To) == domainOf(r.To) && (h == hintMailbox || !isExempt(x.Envelope))
	})
	r.domainAccepted = neighborDelivered
	if r.Rejected {
		b.loadHistory(t)
	}
	defer b.awaitProbes(r, h)()
	b.mu.Lock()
	now := b.now()
	g := b.groupLocked(r, h)
	b.restoreBouncesLocked(g, r)
	waiter := g.waiters[r.Key]
	suspected := len(g.waiters) > 0 || IsAnnotated(r.PreviousReply)
	if !r.QueuedEnvelope.From.IsNull() {
		g.addDomain(domainOf(cloneAddress(r.QueuedEnvelope.To)), now)
	}
	needed := g.neededDomains()
	deliveredSince := waiter != nil && b.deliveries.deliveredSinceChecker(needed)(waiter.domain, waiter.lastFailedAt)
	probesStillValid := g.trustsProbes(&b.deliveries, domainOf(r.QueuedEnvelope.To), now)
	isRoutine := !r.Rejected || (h == hintMailbox && !suspected)
	rateLimited := isRoutine && (len(g.evidence)+1)%streakRecipients != 0 && b.probeQuotaUsedUntil.Sub(now) > (probeBurst-1)*probeInterval
	trustsHint := !r.Rejected && h.blamesMail() && len(g.evidence)+1 < probedRecipients
	selected := b.selectProbesLocked(t, r, h)
	futile := g.sampling && !deliveredSince && now.Sub(g.otherSenderRefusedAt) < evidenceTTL
	if futile || (!r.Rejected && b.deliveries.knowsSender(senderOf(r.QueuedEnvelope.From))) {
		selected.otherSender = nil // it would probably be one more refusal
	}
	b.mu.Unlock()
	// A delivery may have used another session, while this one still has the hop's settings from before a repair.
	// Probes show that, so they overrule the delivery.
	// Such a session can still bounce a waiting message, if its probes get no reply or it rejects content for the
	// first time.
	if deliveredSince {
		fallback = mailAtFault
	}
	switch {
	case neighborDelivered:
		return mailAtFault
	case r.Kind == event.ErrorContent || h == hintContent || rateLimited || trustsHint:
		return fallback
	case probesStillValid && !deliveredSince:
		return hopAtFault
	}

	found := p.compare(r, h, selected, needed)
	bounces := found == mailAtFault && r.Rejected && !confirming
	if bounces && (h == hintAccess || suspected) && p.acceptsAny([]Envelope{r.Envelope}) {
		return hopAtFault // it was repaired between the rejection and the probes
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if found == inconclusive && len(selected.otherSender) > 0 {
		g.otherSenderRefusedAt = now
	}
	if found == hopAtFault {
		g.probedAt = now
		if !b.budget.isIdle(now) {
			b.budget.take(now)
		}
	} else if !r.Rejected || (h == hintMailbox && found == mailAtFault) {
		debt := max(0, b.probeQuotaUsedUntil.Sub(now)) + probeInterval
		b.probeQuotaUsedUntil = now.Add(min(debt, probeBurst*probeInterval))
	}
	if found == inconclusive {
		return fallback
	}
	return found
}

// awaitProbes waits for the probes that another session is sending for failures like r, so that all sessions share
// the result at the start of an outage. Otherwise the others wait until the caller has called done.
func (b *Breaker) awaitProbes(r *Result, h hint) (done func()) {
	b.mu.Lock()
	g := b.groupLocked(r, h)
	running := g.probing
	if running == nil {
		g.probing = make(chan struct{})
	}
	b.mu.Unlock()
	if running != nil {
		<-running
		return func() {}
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		close(g.probing)
		g.probing = nil
	}
}

// trustsProbes reports whether the last probes that blamed the hop still apply to mail for a domain. They are repeated
// sooner if the hop has relayed other mail since.
func (g *group) trustsProbes(c *recentDeliveries, domain string, now time.Time) bool {
	ttl := evidenceTTL
	if c.deliveredSinceChecker(1)("", g.probedAt) {
		ttl = maxEvidenceWait
	}
	return now.Sub(g.probedAt) < ttl && !c.deliveredSinceChecker(g.neededDomains())(domain, g.probedAt)
}

// prober sends the probes for one transaction, each at most once.
type prober struct {
	probe   Probe
	replies map[Envelope]mail.Reply
}

// offer probes the hop with the envelopes, and returns how many it accepts and how many it refuses with the codes of
// rejection. Replies are cached, and at most maxProbes are sent per transaction.
func (p *prober) offer(rejection mail.Reply, envelopes ...Envelope) (accepted, refused int) {
	if p.replies == nil {
		p.replies = map[Envelope]mail.Reply{}
	}
	for _, e := range envelopes {
		reply, known := p.replies[e]
		if !known && len(p.replies) < maxProbes {
			reply = p.probe(e)
			p.replies[e] = reply
		}
		switch {
		case reply.Positive():
			accepted++
		case SameCodes(reply, rejection):
			refused++
		}
	}
	return accepted, refused
}

// acceptsAny offers the envelopes until the hop accepts one, and reports whether it did.
func (p *prober) acceptsAny(envelopes []Envelope) bool {
	return slices.ContainsFunc(envelopes, func(e Envelope) bool {
		accepted, _ := p.offer(mail.Reply{}, e)
		return accepted > 0
	})
}

// compare decides who is at fault for a negative reply to MAIL or RCPT, by offering the previously accepted envelopes
// in s. needed is the number of outside domains that the hop must accept for the mail to be blamed. It records in r how
// the recipient's domain has fared, and sends no further probes once the mail cannot be at fault.
func (p *prober) compare(r *Result, h hint, s probeSelection, needed int) finding {
	if p.acceptsAny(s.sameDomain) {
		r.domainAccepted = true
		return mailAtFault
	}
	_, sameDomainRefused := p.offer(r.Reply, s.sameDomain...)
	r.domainRefused = sameDomainRefused > 0
	refused := min(sameDomainRefused, 1)
	// Envelopes count as accepted until they have been offered.
	outside := len(s.outside)
	inside := len(s.inside)
	blamesMail := func() bool {
		closed := h == hintMailbox && outside+min(inside, 1) >= max(refused, 1) // all mailboxes of a domain can be closed at once
		return closed || (outside >= needed && outside > refused)
	}
	for i, e := range slices.Concat(s.outside, s.inside) {
		if refused > 0 && !blamesMail() {
			break
		}
		accepted, refusedAlike := p.offer(r.Reply, e)
		refused += refusedAlike
		if i < len(s.outside) {
			outside -= 1 - accepted
		} else {
			inside -= 1 - accepted
		}
	}
	switch {
	case blamesMail():
		return mailAtFault
	case h != hintMailbox && p.acceptsAny(s.otherSender):
		r.domainAccepted = true
		return mailAtFault
	case refused > 0:
		return hopAtFault
	}
	return inconclusive
}

// SameCodes reports whether two replies have the same basic and enhanced codes.
func SameCodes(a, b mail.Reply) bool { return a.Code == b.Code && a.Enhanced == b.Enhanced }
