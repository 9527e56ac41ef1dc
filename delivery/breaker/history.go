package breaker

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Past is a recipient that the hop has accepted or finally rejected, according to the message history.
type Past struct {
	Key
	Queued      Envelope
	Application mail.Application
	Kind        event.ErrorKind
	Reply       mail.Reply
	// Accepted is when the message was queued, and Ended when the hop replied.
	Accepted, Ended time.Time
}

// recall reads what the hop did before the record existed. It does so once, so a hop that rejects nothing costs nothing.
func (b *Breaker) recall(t *Transaction) {
	if t.Recall == nil {
		return
	}
	b.recalled.Do(func() {
		past := slices.DeleteFunc(t.Recall(), func(p Past) bool { return p.Ended.After(b.created) })
		slices.SortFunc(past, func(x, y Past) int { return x.Ended.Compare(y.Ended) })
		b.mu.Lock()
		defer b.mu.Unlock()
		b.past = past
	})
}

// pastControlsLocked returns the controls that the matching past deliveries make. The history does not say how their
// senders were rewritten, so they get the return path of r.
func (b *Breaker) pastControlsLocked(r *Result, match func(*Past) bool) *controls {
	var c controls
	for i := range b.past {
		p := &b.past[i]
		if p.Reply.Positive() && !isExempt(p.Queued) && match(p) {
			c.add(&Result{Envelope: Envelope{r.From, p.Queued.To}, Queued: p.Queued}, p.Ended)
		}
	}
	return &c
}

// selectLocked returns the controls for a rejection. An unknown user would bounce at once without any, so it is then
// compared with the application's past recipients, unless the transport rewrites recipients.
func (b *Breaker) selectLocked(t *Transaction, r *Result, h hint) selection {
	if h != hintMailbox || len(b.controls.domains) > 0 || r.From.IsNull() || r.To != r.Queued.To {
		return b.controls.selectFor(r)
	}
	return b.pastControlsLocked(r, func(p *Past) bool { return p.Application == t.Application }).selectFor(r)
}

// restoreBouncesLocked adds to the evidence of g the past rejections like r that waited in vain for a contrast.
func (b *Breaker) restoreBouncesLocked(g *group, r *Result) {
	matches := func(p Past) bool {
		return p.Kind == r.Kind && SameCodes(p.Reply, r.Reply) && p.Ended.Sub(p.Accepted) >= maxDoubt && !p.Queued.From.IsNull()
	}
	if !g.rejected || g.hint.blamesMail() || !slices.ContainsFunc(b.past, matches) {
		return
	}
	hasContrast := b.pastControlsLocked(r, func(*Past) bool { return true }).contrast(g.neededDomains())
	for _, p := range b.past {
		domain := domainOf(p.Queued.To)
		if matches(p) && !hasContrast(domain, p.Accepted) && len(g.evidence) < maxEvidence {
			f := &failure{Key: p.Key, Bounce: Bounce{p.Application, p.Queued.To, p.Accepted}, sender: senderOf(p.Queued.From), domain: domain}
			g.bounce(f, p.Ended)
			g.evidence = append(g.evidence, f)
		}
	}
	b.past = slices.DeleteFunc(b.past, matches)
}
