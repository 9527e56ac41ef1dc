package breaker

import (
	"cmp"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// minSampleInterval is the shortest time between two retries of a recipient, and doubtInterval that between two
	// samples if an outage is uncertain.
	minSampleInterval = 5 * time.Second
	doubtInterval     = 30 * time.Second
	// maxPrompts limits the samples that deliveries of other mail cause in one outage.
	maxPrompts = 4
	// releaseFactor is the number of waiters that are retried for each one that leaves. A repair thus releases a group
	// within seconds, while a hop that accepts only a trickle of mail is not flooded.
	releaseFactor = 16
	// maxSampleRecipients is the usual size of a transaction.
	maxSampleRecipients = 100
	// Limits on the waiters of a group that one Poll retries, keeps watching, and checks at random.
	maxRetries = 2048
	maxWatched = 128
	sweepSize  = 8
)

// State is the state of a recipient in this node's shards.
type State uint8

const (
	// Gone means that it is complete or held, or that this node has no part in its delivery any more.
	Gone State = iota
	// Busy means that it is due or in flight, so its deferral may not be committed yet.
	Busy
	// Deferred means that it waits for its retry time.
	Deferred
)

// Work is the result of Poll.
type Work struct {
	// Retry lists the recipients to make due now.
	Retry []Key
	// Mistakes lists the bounces that must not suppress their recipients.
	Mistakes []Bounce
	// Repaired lists the recipient domains whose outage seems to have ended, for RecordRepair on the other nodes.
	Repaired []string
	// Changed is set if the breaker has opened or closed since the last Poll.
	Changed bool
}

// TrySoon makes the next Poll retry a sample of each group, and ends the pauses of senders. b may be nil.
func (b *Breaker) TrySoon() {
	if b == nil {
		return
	}
	b.mu.Lock()
	if !b.budget.allows(b.now()) {
		b.budget.next = b.now()
	}
	b.mu.Unlock()
	b.eachGroup(func(g *group) {
		g.credit++
		g.probed = time.Time{}
		clear(g.limited)
	})
}

// ScheduleSample sets the time of the next sample of the mail that waits because of a reply about a limit. The caller
// must limit the number of these samples, since they do not wait for the budget. b may be nil.
func (b *Breaker) ScheduleSample(reply mail.Reply, at time.Time) {
	b.eachGroup(func(g *group) {
		if g.hint == hintLimit && g.code == reply.Code && g.enhanced == reply.Enhanced {
			g.nextSample = at
		}
	})
}

// RetryAll makes Poll retry all waiting recipients, because they may have a new route. b may be nil.
func (b *Breaker) RetryAll() {
	b.eachGroup(func(g *group) {
		g.rerouted = true
		for _, f := range g.evidence {
			f.expires = time.Time{}
		}
	})
}

// Poll returns what must be done now. One goroutine at a time must call it regularly while the breaker is Active.
// stateOf returns the state and the stored reply of a recipient, and is called without locks.
func (b *Breaker) Poll(stateOf func(Key) (State, mail.Reply)) (w Work) {
	b.mu.Lock()
	groups := slices.Clone(b.groups)
	slices.SortStableFunc(groups, func(x, y *group) int { return x.lastSample.Compare(y.lastSample) }) // they take turns
	b.mu.Unlock()
	for _, g := range groups {
		for removed := sweepSize; removed >= sweepSize/2; {
			removed = b.sweep(g, stateOf)
		}
		b.mu.Lock()
		w.Repaired = append(w.Repaired, g.planRetests(b.now())...)
		chosen := append(b.chooseLocked(g, b.now()), g.pendingRetests()...)
		b.mu.Unlock()
		slices.SortFunc(chosen, func(x, y *failure) int { return cmp.Compare(x.ID, y.ID) }) // stateOf then reads a message once
		for _, f := range chosen {
			state, _ := stateOf(f.Key)
			b.mu.Lock()
			if state == Deferred {
				f.due = true
				w.Retry = append(w.Retry, f.Key)
			} else if !f.due && g.limited[f.sender] != nil { // its scheduled retry is withheld, and so is no sample
				g.credit = max(g.credit, 1)
			}
			g.watched = prepend(g.watched, f, maxWatched)
			b.mu.Unlock()
		}
	}
	_, open := b.Refusal()
	b.mu.Lock()
	defer b.mu.Unlock()
	w.Changed = open != b.wasOpen
	b.wasOpen = open
	for _, g := range b.groups {
		if b.now().Sub(g.mistakesFound) > mistakeTTL {
			g.mistakes = nil
		}
		w.Mistakes = append(w.Mistakes, g.mistakes...)
	}
	b.groups = slices.DeleteFunc(b.groups, func(g *group) bool {
		probed := g.probing != nil || b.now().Sub(g.probed) < maxInterval
		return len(g.waiters)+len(g.evidence)+len(g.mistakes) == 0 && !probed && (g.hint != hintAccess || len(g.domains) == 0)
	})
	return w
}

// sweep checks the waiters that were retried last and a few others. It removes those that have left the queue or now
// wait for something else, and returns their number.
func (b *Breaker) sweep(g *group, stateOf func(Key) (State, mail.Reply)) (removed int) {
	b.mu.Lock()
	list := slices.Clone(g.watched)
	g.watched = slices.DeleteFunc(g.watched, func(f *failure) bool { return !f.due || g.waiters[f.Key] != f })
	limit := len(list) + sweepSize
	for _, f := range g.waiters {
		if len(list) == limit {
			break
		}
		list = append(list, f)
	}
	b.mu.Unlock()
	for _, f := range list {
		state, reply := stateOf(f.Key)
		b.mu.Lock()
		moved := state == Deferred && f.due && (reply.Code != g.code || reply.Enhanced != g.enhanced)
		if g.waiters[f.Key] == f && (state == Gone || moved) {
			delete(g.waiters, f.Key)
			removed++
			if f.retest && f.due && state == Gone {
				g.creditDomain(f.domain, releaseFactor)
			} else if f.retest { // it has shown nothing, so another waiter takes its place
				g.creditDomain(f.domain, 1)
			}
			if state == Gone && (f.due || (!f.chosen.IsZero() && b.now().Sub(f.chosen) < doubtInterval)) { // another node or upstream may have delivered it
				g.credit += releaseFactor
			}
		}
		b.mu.Unlock()
	}
	return removed
}

// startSamplingLocked marks the waiters without a contrast as early, unless the group is being sampled already.
func (b *Breaker) startSamplingLocked(g *group, now time.Time) {
	if g.sampled {
		return
	}
	g.sampled = true
	g.suspected = now
	g.markEarly(&b.controls)
	if now.Sub(g.calm) < maxInterval { // the last suspicion has just proved wrong
		return
	}
	g.prompts = 0
	if b.budget.isIdle(now) || b.controls.latest.After(b.budget.began) { // the hop has worked since the last outage began
		b.budget = budget{}
		b.budget.spend(now)
	}
}

// markEarly marks the waiters whose last failure has no contrast.
func (g *group) markEarly(c *controls) {
	hasContrast := c.contrast(g.neededDomains())
	for _, f := range g.waiters {
		f.early = f.early || (!f.isolated && (g.hint == hintLimit || !hasContrast(f.domain, f.last)))
	}
}

// isDraining reports whether the hop is accepting a backlog bit by bit.
func (g *group) isDraining(now time.Time) bool {
	return now.Sub(g.released) < maxInterval && len(g.waiters) >= outageMessages
}

// release records that the hop has accepted a recipient that it had refused, so that the others follow.
func (g *group) release(now time.Time) {
	g.credit += releaseFactor
	g.released = now
	g.probed = time.Time{}
	g.prompts = 0
}

// isNews reports whether a transaction that began at the given time has delivered the first comparable mail for a
// domain since the outage began, or since that domain last failed.
func (g *group) isNews(c *controls, domain string, began time.Time) bool {
	failed := g.domains[domain]
	since := later(g.suspected, failed)
	isComparable := !failed.IsZero() || !c.isInside(domain) || g.prompts == 0
	return isComparable && began.After(since) && !c.deliveredTo(domain).After(since)
}

// prompt asks for a sample at once, and reports whether the outage still allows that.
func (g *group) prompt() bool {
	if !g.sampled || g.prompts >= maxPrompts || g.credit > 0 || g.hint == hintLimit {
		return false
	}
	g.prompts++
	g.credit = 1
	return true
}

// Prompt asks for a sample of each group, because the hop has accepted mail from another node. b may be nil.
func (b *Breaker) Prompt() {
	b.eachGroup(func(g *group) {
		g.prompt()
		g.endSilence(b.controls.latest, b.now())
	})
}

// chooseLocked returns the waiters of g to retry now: those whose next rejection would be final, as many as the group
// has credit for, and otherwise one sample if the budget allows it.
func (b *Breaker) chooseLocked(g *group, now time.Time) (chosen []*failure) {
	a := g.assess(&b.controls, now)
	if a.suspected && len(g.waiters) > 0 {
		b.startSamplingLocked(g, now)
		g.markEarly(&b.controls)
	}
	if !g.sampled && !g.rejected && !g.rerouted {
		g.credit = 0
		return nil
	}
	count := min(g.credit, maxRetries)
	sampling := count == 0 && b.budget.allows(now) && now.Sub(g.lastSample) >= g.sampleSpacing(a, now)
	if !g.nextSample.IsZero() {
		sampling = count == 0 && !now.Before(g.nextSample)
	}
	if sampling {
		count = 1
	}
	chosen, others := g.listCandidates(&b.controls, a, count > 0, now)
	if len(others) > 0 {
		g.sortForRetry(others)
		chosen = append(chosen, others[:min(count, len(others))]...)
		if count == 1 && g.kind != event.ErrorRecipient { // the reply was for the whole message, which is sent only once
			id := others[0].ID
			siblings := slices.DeleteFunc(others[1:], func(f *failure) bool { return f.ID != id })
			chosen = append(chosen, siblings[:min(len(siblings), maxSampleRecipients-1)]...)
		}
		g.lastSample = now
		g.nextSample = time.Time{}
		if sampling {
			b.budget.spend(now)
		}
	}
	g.credit = max(0, min(g.credit, len(others))-count)
	for _, f := range chosen {
		f.chosen = now
	}
	return chosen
}

// listCandidates returns the waiters that must be retried now and, if wanted, those that may be. It ends the sampling
// if no waiter is early.
func (g *group) listCandidates(c *controls, a assessment, wanted bool, now time.Time) (must, may []*failure) {
	hasContrast := c.contrast(g.neededDomains())
	early := false
	for _, f := range g.waiters {
		early = early || f.early
		if f.delegated {
			continue
		}
		rested := now.Sub(f.chosen) >= minSampleInterval
		overdue := a.isOverdue(f, now) && now.Sub(f.last) >= minSampleInterval
		final := g.rejected && rested && !f.due && len(must) < maxRetries && (overdue || hasContrast(f.domain, f.last))
		if final || g.rerouted {
			must = append(must, f)
		} else if wanted && (rested || (!f.due && c.latest.After(f.last))) && g.maySample(f, now) {
			may = append(may, f)
		}
	}
	if g.sampled && !early {
		g.sampled = false
		if g.lastFailure.After(g.released) && len(g.waiters) > 0 {
			g.calm = now
		}
	}
	g.rerouted = false
	return must, may
}

// sampleSpacing returns the shortest time between two samples of the group. It grows with the group's age, which
// leaves the budget to a newer outage.
func (g *group) sampleSpacing(a assessment, now time.Time) time.Duration {
	if !g.sampled {
		return doubtInterval
	}
	spacing := now.Sub(later(g.suspected, g.released)) / 6
	if g.hint == hintLimit { // a limit passes with time, and attempts may count against it
		spacing *= 2
	}
	uncertain := !g.rejected && !a.widespread && g.probed.IsZero() && g.hint != hintLimit && inTransaction(g.kind)
	if g.upstreams || uncertain || g.hint == hintGreylisting {
		spacing = max(spacing, doubtInterval)
	}
	return min(spacing, maxInterval)
}

// maySample reports whether a waiter may be retried ahead of its schedule. A rejection that has no evidence either way
// is repeated twice. For content, that happens only once, and not at all if another node has transmitted it too.
func (g *group) maySample(f *failure, now time.Time) bool {
	switch {
	case f.early || !g.rejected:
		return f.early
	case g.released.After(f.last):
		return true
	case f.due || now.Sub(f.last) < time.Duration(f.tries*f.tries)*doubtInterval:
		return false
	case g.kind == event.ErrorContent:
		return f.tries == 1 && f.triedEverywhere.IsZero() && !f.inherited
	}
	return f.tries <= 2
}

// sortForRetry puts the waiters first whose sender and domain were tried longest ago, so that a sender or domain that
// keeps failing cannot hide a repair.
func (g *group) sortForRetry(list []*failure) {
	tried := func(f *failure) int64 { return later(f.last, f.chosen).UnixNano() }
	senders := map[string]int64{}
	domains := map[string]int64{}
	for _, f := range g.waiters {
		senders[f.sender] = max(senders[f.sender], tried(f))
		domains[f.domain] = max(domains[f.domain], tried(f))
	}
	for _, f := range list {
		sender := senders[f.sender]
		domain := domains[f.domain]
		f.rank = [3]int64{max(sender, domain), min(sender, domain), tried(f)}
	}
	slices.SortFunc(list, func(x, y *failure) int { return slices.Compare(x.rank[:], y.rank[:]) })
}
