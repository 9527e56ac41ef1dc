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
	// A working hop is probed after probeBurst unknown users at once, and then after one per probeInterval or per
	// streakRecipients in a row. A refusing hop is probed once per probeInterval.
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

// investigate looks for evidence about a rejection, and probes the hop if that is necessary and allowed.
func (b *Breaker) investigate(t *Transaction, r *Result, h hint, p *prober) finding {
	if !r.Rejected {
		return inconclusive
	}
	// A helper or a second upstream sees rejected mail but not the deliveries in between, so only its probes can
	// contradict the first rejection.
	fallback := inconclusive
	if SameCodes(r.Elsewhere, r.Reply) {
		fallback = mailAtFault
	}
	neighborDelivered := slices.ContainsFunc(t.Results, func(x Result) bool {
		return x.Reply.Positive() && domainOf(x.To) == domainOf(r.To) && (h == hintMailbox || !isExempt(x.Envelope))
	})
	b.recall(t)
	b.mu.Lock()
	now := b.now()
	g := b.groupLocked(r, h)
	b.restoreBouncesLocked(g, r)
	waiter := g.waiters[r.Key]
	suspected := len(g.waiters) > 0 || IsAnnotated(r.Previous)
	if !r.Queued.From.IsNull() {
		g.addDomain(domainOf(cloneAddress(r.Queued.To)), now)
	}
	needed := g.neededDomains()
	contrast := waiter != nil && b.controls.contrast(needed)(waiter.domain, waiter.last)
	recent := now.Sub(g.probed) < probeInterval
	rationed := h == hintMailbox && !suspected && (len(g.evidence)+1)%streakRecipients != 0 &&
		b.probeDebt.Sub(now) > (probeBurst-1)*probeInterval
	selected := b.selectLocked(t, r, h)
	b.mu.Unlock()
	// A delivery may have used another session, while this one still has the hop's settings from before a repair.
	// Probes show that, so they overrule the contrast.
	if contrast {
		fallback = mailAtFault
	}
	switch {
	case neighborDelivered:
		return mailAtFault
	case r.Kind == event.ErrorContent || h == hintContent || rationed:
		return fallback
	case recent && !contrast:
		return hopAtFault
	}

	found := p.compare(r, h, selected, needed)
	if found == mailAtFault && (h == hintAccess || suspected) && p.acceptsAny([]Envelope{r.Envelope}) {
		return hopAtFault // it was repaired between the rejection and the probes
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case found == inconclusive:
		return fallback
	case found == hopAtFault:
		g.probed = now
	case h == hintMailbox:
		debt := max(0, b.probeDebt.Sub(now)) + probeInterval
		b.probeDebt = now.Add(min(debt, probeBurst*probeInterval))
	}
	return found
}

// prober sends the probes for one transaction, each at most once.
type prober struct {
	probe   Probe
	replies map[Envelope]mail.Reply
}

// offer returns how many envelopes the hop accepts, and how many it refuses with the codes of like.
func (p *prober) offer(like mail.Reply, envelopes ...Envelope) (accepted, refused int) {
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
		case SameCodes(reply, like):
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

// compare weighs the controls for a rejection of MAIL or RCPT. needed is the number of outside domains that make a
// contrast.
func (p *prober) compare(r *Result, h hint, s selection, needed int) finding {
	if p.acceptsAny(s.near) || (h != hintMailbox && p.acceptsAny(s.otherSender)) {
		return mailAtFault
	}
	_, nearRefused := p.offer(r.Reply, s.near...)
	outside, outsideRefused := p.offer(r.Reply, s.outside...)
	inside, insideRefused := p.offer(r.Reply, s.inside...)
	refused := min(nearRefused, 1) + outsideRefused + insideRefused
	switch {
	case outside >= needed && outside > refused:
		return mailAtFault
	case h == hintMailbox && outside+min(inside, 1) >= max(refused, 1): // all mailboxes of a domain can be closed at once
		return mailAtFault
	case refused > 0:
		return hopAtFault
	}
	return inconclusive
}

// SameCodes reports whether two replies have the same basic and enhanced codes.
func SameCodes(a, b mail.Reply) bool { return a.Code == b.Code && a.Enhanced == b.Enhanced }
