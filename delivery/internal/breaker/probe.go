package breaker

import (
	"slices"

	"quorumta/internal/policy/providers"
	"quorumta/mail"
)

// maxProbes limits the probes after one transaction. Servers disconnect clients that cause many errors.
const maxProbes = 8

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

// prober sends the probes for one transaction, each at most once.
type prober struct {
	probe   Probe
	replies map[Envelope]mail.Reply
}

// offer returns how many envelopes the hop accepts, and how many it refuses with the codes of like.
func (p *prober) offer(like mail.Reply, envelopes ...Envelope) (accepted, refused int) {
	for _, e := range envelopes {
		reply, known := p.replies[e]
		if !known && len(p.replies) < maxProbes {
			reply = p.probe(e)
			p.replies[e] = reply
		}
		switch {
		case reply.Positive():
			accepted++
		case sameCodes(reply, like):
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

// examine compares a rejection of MAIL or RCPT with the controls. suspected says whether the hop was already
// believed to be at fault.
func (p *prober) examine(r *rejection, s selection, suspected bool) finding {
	f := hopAtFault
	if !r.access {
		f = p.compare(r, s, suspected)
	} else if p.acceptsAny(slices.DeleteFunc(slices.Concat(s.otherSender, s.near), isExempt)) {
		f = mailAtFault // only mail for the same domain shows that the hop relays for us
	}
	if f == mailAtFault && (r.access || suspected) {
		// The hop may have been repaired between the rejection and the probes.
		if _, refused := p.offer(r.Reply, r.Envelope); refused == 0 {
			return hopAtFault
		}
	}
	return f
}

// compare weighs the controls for a rejection that does not say that it is about us.
func (p *prober) compare(r *rejection, s selection, suspected bool) finding {
	if p.acceptsAny(s.near) {
		return mailAtFault
	}
	_, nearRefused := p.offer(r.Reply, s.near...)
	foreign, foreignRefused := p.offer(r.Reply, s.foreign...)
	home, homeRefused := p.offer(r.Reply, s.home...)
	mailbox := r.Class.RejectsRecipient()
	refusedDomains := foreignRefused + homeRefused
	// A new leader has controls only for the hop's own domains, which must not outweigh what was known before.
	if nearRefused > 0 || (suspected && !mailbox && r.Class.Meaning == providers.Policy) {
		refusedDomains++
	}
	switch {
	case foreign+home+refusedDomains == 0:
		return inconclusive
	case refusedDomains == 0, foreign > refusedDomains:
		return mailAtFault
	case mailbox && foreign+min(home, 1) >= refusedDomains:
		return mailAtFault // all mailboxes of a domain can be closed at once
	case !mailbox && p.acceptsAny(s.otherSender):
		return mailAtFault
	}
	return hopAtFault
}

// sameCodes reports whether two replies have the same basic and enhanced codes.
func sameCodes(a, b mail.Reply) bool { return a.Code == b.Code && a.Enhanced == b.Enhanced }
