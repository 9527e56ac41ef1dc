package breaker

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// PastOutcome is a recipient that the hop has accepted or finally rejected, according to the message history.
type PastOutcome struct {
	Key
	QueuedEnvelope Envelope
	Application    mail.Application
	Kind           event.ErrorKind
	Reply          mail.Reply
	// AcceptedAt is when the message was queued, and CompletedAt when the hop replied.
	AcceptedAt, CompletedAt time.Time
}

// loadHistory reads what the hop did before the record existed. It does so once, so a hop that rejects nothing costs nothing.
func (b *Breaker) loadHistory(t *Transaction) {
	if t.LoadHistory == nil {
		return
	}
	b.loadHistoryOnce.Do(func() {
		past := slices.DeleteFunc(t.LoadHistory(), func(p PastOutcome) bool { return p.CompletedAt.After(b.created) })
		slices.SortFunc(past, func(x, y PastOutcome) int { return x.CompletedAt.Compare(y.CompletedAt) })
		b.mu.Lock()
		defer b.mu.Unlock()
		b.pastOutcomes = past
	})
}

// pastDeliveriesLocked returns the past deliveries that match. The history does not say how their senders were rewritten,
// so they get the return path of r.
func (b *Breaker) pastDeliveriesLocked(r *Result, match func(*PastOutcome) bool) *recentDeliveries {
	var c recentDeliveries
	for i := range b.pastOutcomes {
		p := &b.pastOutcomes[i]
		if p.Reply.Positive() && !isExempt(p.QueuedEnvelope) && match(p) {
			c.add(&Result{Envelope: Envelope{r.From, p.QueuedEnvelope.To}, QueuedEnvelope: p.QueuedEnvelope}, p.CompletedAt)
		}
	}
	return &c
}

// selectProbesLocked returns the envelopes with which to probe the hop after the rejection r. Without recent
// deliveries, an unknown user would bounce at once, so it is then compared with the application's past recipients,
// unless the transport rewrites recipients.
//
// If there are no such recipients, a lost directory looks like a stale list until streakRecipients recipients of
// several senders have been rejected.
func (b *Breaker) selectProbesLocked(t *Transaction, r *Result, h hint) probeSelection {
	if h != hintMailbox || len(b.deliveries.domains) > 0 || r.From.IsNull() || r.To != r.QueuedEnvelope.To {
		return b.deliveries.selectFor(r)
	}
	return b.pastDeliveriesLocked(r, func(p *PastOutcome) bool { return p.Application == t.Application }).selectFor(r)
}

// restoreBouncesLocked lets a new leader continue an investigation of the rejection r. It adds to the unexplained
// failures of g (g.evidence) the past recipients that got the same codes and bounced after waiting maxEvidenceWait,
// unless the hop has since accepted comparable mail. These bounces help to show an outage of the hop, and are retracted
// if there is one. Each past outcome is used once. Deferrals, and replies whose wording blames the mail, restore nothing.
func (b *Breaker) restoreBouncesLocked(g *group, r *Result) {
	matches := func(p PastOutcome) bool {
		return p.Kind == r.Kind && SameCodes(p.Reply, r.Reply) && p.CompletedAt.Sub(p.AcceptedAt) >= maxEvidenceWait && !p.QueuedEnvelope.From.IsNull()
	}
	if !g.rejected || g.hint.blamesMail() || !slices.ContainsFunc(b.pastOutcomes, matches) {
		return
	}
	deliveredSince := b.pastDeliveriesLocked(r, func(*PastOutcome) bool { return true }).deliveredSinceChecker(g.neededDomains())
	for _, p := range b.pastOutcomes {
		domain := domainOf(p.QueuedEnvelope.To)
		if matches(p) && !deliveredSince(domain, p.AcceptedAt) && len(g.evidence) < maxEvidence {
			f := &failure{Key: p.Key, Bounce: Bounce{p.Application, p.QueuedEnvelope.To, p.AcceptedAt}, sender: senderOf(p.QueuedEnvelope.From), domain: domain}
			g.bounce(f, p.CompletedAt)
			g.evidence = append(g.evidence, f)
		}
	}
	b.pastOutcomes = slices.DeleteFunc(b.pastOutcomes, matches)
}
