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

// pastControlsLocked returns the controls that the matching past deliveries make. The history does not say how their
// senders were rewritten, so they get the return path of r.
func (b *Breaker) pastControlsLocked(r *Result, match func(*PastOutcome) bool) *controls {
	var c controls
	for i := range b.pastOutcomes {
		p := &b.pastOutcomes[i]
		if p.Reply.Positive() && !isExempt(p.QueuedEnvelope) && match(p) {
			c.add(&Result{Envelope: Envelope{r.From, p.QueuedEnvelope.To}, QueuedEnvelope: p.QueuedEnvelope}, p.CompletedAt)
		}
	}
	return &c
}

// selectControlsLocked returns the controls for a rejection. An unknown user would bounce at once without any, so it is then
// compared with the application's past recipients, unless the transport rewrites recipients.
func (b *Breaker) selectControlsLocked(t *Transaction, r *Result, h hint) controlSelection {
	if h != hintMailbox || len(b.controls.domains) > 0 || r.From.IsNull() || r.To != r.QueuedEnvelope.To {
		return b.controls.selectFor(r)
	}
	return b.pastControlsLocked(r, func(p *PastOutcome) bool { return p.Application == t.Application }).selectFor(r)
}

// restoreBouncesLocked adds to the evidence of g the past rejections like r that waited in vain for a contrast.
func (b *Breaker) restoreBouncesLocked(g *group, r *Result) {
	matches := func(p PastOutcome) bool {
		return p.Kind == r.Kind && SameCodes(p.Reply, r.Reply) && p.CompletedAt.Sub(p.AcceptedAt) >= maxEvidenceWait && !p.QueuedEnvelope.From.IsNull()
	}
	if !g.rejected || g.hint.blamesMail() || !slices.ContainsFunc(b.pastOutcomes, matches) {
		return
	}
	hasContrast := b.pastControlsLocked(r, func(*PastOutcome) bool { return true }).contrastChecker(g.neededDomains())
	for _, p := range b.pastOutcomes {
		domain := domainOf(p.QueuedEnvelope.To)
		if matches(p) && !hasContrast(domain, p.AcceptedAt) && len(g.evidence) < maxEvidence {
			f := &failure{Key: p.Key, Bounce: Bounce{p.Application, p.QueuedEnvelope.To, p.AcceptedAt}, sender: senderOf(p.QueuedEnvelope.From), domain: domain}
			g.bounce(f, p.CompletedAt)
			g.evidence = append(g.evidence, f)
		}
	}
	b.pastOutcomes = slices.DeleteFunc(b.pastOutcomes, matches)
}
