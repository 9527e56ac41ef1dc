package breaker

import (
	"cmp"
	"slices"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// minSampleInterval is the shortest time between two retries of a recipient, and doubtInterval that between two
	// samples if an outage is uncertain.
	minSampleInterval = 5 * time.Second
	doubtInterval     = 30 * time.Second
	// contentSampleInterval is the least time between a deferral of the content and a sample.
	contentSampleInterval = 45 * time.Second
	// maxRequestedSamples limits the samples that deliveries of other mail cause in one outage.
	maxRequestedSamples = 4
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
	// MistakenBounces lists the bounces that must not suppress their recipients.
	MistakenBounces []Bounce
	// RepairedDomains lists the recipient domains whose outage seems to have ended, for RecordRepair on the other nodes.
	RepairedDomains []string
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
		b.budget.nextAt = b.now()
	}
	b.mu.Unlock()
	b.eachGroup(func(g *group) {
		g.retryCredit++
		g.probedAt = time.Time{}
		clear(g.limitedSenders)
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

// Poll returns what must be done now. One goroutine at a time must call it regularly while the breaker is IsActive.
// stateOf returns the state and the stored reply of a recipient, and is called without locks.
func (b *Breaker) Poll(stateOf func(Key) (State, mail.Reply)) (w Work) {
	b.mu.Lock()
	groups := slices.Clone(b.groups)
	slices.SortStableFunc(groups, func(x, y *group) int { return x.lastSample.Compare(y.lastSample) }) // they take turns
	b.mu.Unlock()
	for _, g := range groups {
		for removed := sweepSize; removed >= sweepSize/2; {
			removed = b.removeDepartedWaiters(g, stateOf)
		}
		b.mu.Lock()
		w.RepairedDomains = append(w.RepairedDomains, g.planRetests(b.now())...)
		chosen := append(b.chooseRetriesLocked(g, b.now()), g.pendingRetests()...)
		b.mu.Unlock()
		slices.SortFunc(chosen, func(x, y *failure) int { return cmp.Compare(x.ID, y.ID) }) // stateOf then reads a message once
		for _, f := range chosen {
			state, _ := stateOf(f.Key)
			b.mu.Lock()
			if state == Deferred {
				f.due = true
				w.Retry = append(w.Retry, f.Key)
			} else if !f.due && g.limitedSenders[f.sender] != nil { // its scheduled retry is withheld, and so is no sample
				g.retryCredit = max(g.retryCredit, 1)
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
		if b.now().Sub(g.mistakesFoundAt) > mistakeTTL {
			g.mistakenBounces = nil
		}
		w.MistakenBounces = append(w.MistakenBounces, g.mistakenBounces...)
	}
	b.groups = slices.DeleteFunc(b.groups, func(g *group) bool {
		probed := g.probing != nil || b.now().Sub(g.probedAt) < maxInterval
		return len(g.waiters)+len(g.evidence)+len(g.mistakenBounces) == 0 && !probed && (g.hint != hintAccess || len(g.domains) == 0)
	})
	return w
}

// removeDepartedWaiters checks the waiters that were retried last and a few others. It removes those that have left the
// queue or now wait for something else, and returns their number. A departed waiter may have been delivered, so it can
// earn the group credit for further retries.
func (b *Breaker) removeDepartedWaiters(g *group, stateOf func(Key) (State, mail.Reply)) (removed int) {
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
			if state == Gone && (f.due || (!f.chosenAt.IsZero() && b.now().Sub(f.chosenAt) < doubtInterval)) { // another node or upstream may have delivered it
				g.retryCredit += releaseFactor
			}
		}
		b.mu.Unlock()
	}
	return removed
}

// startSamplingLocked starts to retry samples of the group's waiters ahead of their schedule, unless that is happening
// already. For a new outage, it resets the retry budget.
func (b *Breaker) startSamplingLocked(g *group, now time.Time) {
	if g.sampling {
		return
	}
	g.sampling = true
	g.suspectedAt = now
	g.markEarly(&b.deliveries)
	if now.Sub(g.clearedAt) < maxInterval { // the last suspicion has just proved wrong
		return
	}
	g.requestedSamples = 0
	if b.budget.isIdle(now) || b.deliveries.lastDeliveredAt.After(b.budget.startedAt) { // the hop has worked since the last outage began
		b.budget = budget{}
		b.budget.spend(now)
	}
}

// markEarly marks for early retry the waiters that have met a limit, or since whose last failure no comparable mail has
// been delivered.
func (g *group) markEarly(c *recentDeliveries) {
	deliveredSince := c.deliveredSinceChecker(g.neededDomains())
	for _, f := range g.waiters {
		f.retryEarly = f.retryEarly || (!f.isolated && (g.hint == hintLimit || !deliveredSince(f.domain, f.lastFailedAt)))
	}
}

// endEarlyRetries leaves a waiter to the retry rules, because it has failed outside an outage. If that has cost a copy,
// it stands for the other waiters too.
func (g *group) endEarlyRetries(f *failure) {
	if f.retryEarly && g.defersContent() {
		for _, other := range g.waiters {
			other.retryEarly = false
		}
	}
	f.retryEarly = false
}

// isDraining reports whether the hop is accepting a backlog bit by bit.
func (g *group) isDraining(now time.Time) bool {
	return now.Sub(g.releasedAt) < maxInterval && len(g.waiters) >= outageMessages
}

// release records that the hop has accepted a recipient that it had refused, so that the others follow.
func (g *group) release(now time.Time) {
	g.retryCredit += releaseFactor
	g.releasedAt = now
	g.probedAt = time.Time{}
	g.requestedSamples = 0
}

// isFirstDelivery reports whether a transaction that began at the given time has delivered the first comparable mail for a
// domain since the outage began, or since that domain last failed.
func (g *group) isFirstDelivery(c *recentDeliveries, domain string, began time.Time) bool {
	failed := g.domains[domain]
	since := timeutil.Later(g.suspectedAt, failed)
	isComparable := !failed.IsZero() || !c.isSenderDomain(domain) || g.requestedSamples == 0
	return isComparable && began.After(since) && !c.deliveredTo(domain).After(since)
}

// requestSample makes the next Poll retry one waiter, and reports whether it did. It refuses if the group is not being
// sampled, has used up maxRequestedSamples, already has a retry pending, or waits for a rate limit to pass.
func (g *group) requestSample() bool {
	if !g.sampling || g.requestedSamples >= maxRequestedSamples || g.retryCredit > 0 || g.hint == hintLimit {
		return false
	}
	g.requestedSamples++
	g.retryCredit = 1
	return true
}

// RequestSamples asks for a sample of each group, because the hop has accepted mail from another node. b may be nil.
func (b *Breaker) RequestSamples() {
	b.eachGroup(func(g *group) {
		g.requestSample()
		g.endSilence(b.deliveries.lastDeliveredAt, b.now())
	})
}

// chooseRetriesLocked returns the waiters of g to retry now: those whose next rejection would be final, as many as the group
// has credit for, and otherwise one sample if the budget allows it.
func (b *Breaker) chooseRetriesLocked(g *group, now time.Time) (chosen []*failure) {
	a := g.assess(&b.deliveries, now)
	if a.suspected && len(g.waiters) > 0 {
		b.startSamplingLocked(g, now)
		g.markEarly(&b.deliveries)
	}
	if !g.sampling && !g.rejected && !g.rerouted {
		g.retryCredit = 0
		return nil
	}
	count := min(g.retryCredit, maxRetries)
	lastTest := g.lastSample
	if g.costsCopy() { // new mail tests the hop without an additional copy
		lastTest = timeutil.Later(lastTest, g.lastFailure)
	}
	sampleDue := count == 0 && b.budget.allows(now) && now.Sub(lastTest) >= g.sampleSpacing(a, now)
	if !g.nextSample.IsZero() {
		sampleDue = count == 0 && !now.Before(g.nextSample)
	}
	if sampleDue {
		count = 1
	}
	chosen, others := g.listCandidates(&b.deliveries, a, count > 0, now)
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
		if sampleDue {
			b.budget.spend(now)
		}
	}
	g.retryCredit = max(0, min(g.retryCredit, len(others))-count)
	for _, f := range chosen {
		f.chosenAt = now
	}
	return chosen
}

// listCandidates returns the waiters that must be retried now and, if wantOptional is set, those that may be retried as
// samples. A retry is required if the route has changed, or if another rejection would be final: the waiter is overdue,
// or the hop has since accepted comparable mail. It also clears g.rerouted, and ends the sampling if no waiter is
// marked for early retry.
func (g *group) listCandidates(c *recentDeliveries, a assessment, wantOptional bool, now time.Time) (required, optional []*failure) {
	deliveredSince := c.deliveredSinceChecker(g.neededDomains())
	anyEarly := false
	for _, f := range g.waiters {
		anyEarly = anyEarly || f.retryEarly
		// Another node schedules the retries of a delegated waiter.
		if f.delegated {
			continue
		}
		intervalPassed := now.Sub(f.chosenAt) >= minSampleInterval
		overdue := a.isOverdue(f, now) && now.Sub(f.lastFailedAt) >= minSampleInterval
		wouldBounce := g.rejected && intervalPassed && !f.due && len(required) < maxRetries && (overdue || deliveredSince(f.domain, f.lastFailedAt))
		if wouldBounce || g.rerouted {
			required = append(required, f)
		} else if wantOptional && (intervalPassed || (!f.due && c.lastDeliveredAt.After(f.lastFailedAt))) && g.maySample(f, a, now) {
			optional = append(optional, f)
		}
	}
	if g.sampling && !anyEarly {
		g.sampling = false
		// The suspicion has ended without a delivery, which startSamplingLocked takes into account.
		if g.lastFailure.After(g.releasedAt) && len(g.waiters) > 0 {
			g.clearedAt = now
		}
	}
	g.rerouted = false
	return required, optional
}

// sampleSpacing returns the shortest time between two samples of the group. It grows with the group's age, which
// leaves the budget to a newer outage.
func (g *group) sampleSpacing(a assessment, now time.Time) time.Duration {
	if !g.sampling {
		return doubtInterval
	}
	// The spacing is a sixth of the time since the outage was suspected or last let a waiter through.
	spacing := now.Sub(timeutil.Later(g.suspectedAt, g.releasedAt)) / 6
	if g.hint == hintLimit { // a limit passes with time, and attempts may count against it
		spacing *= 2
	}
	uncertain := !g.rejected && !a.widespread && g.probedAt.IsZero() && g.hint != hintLimit && inTransaction(g.kind)
	if g.hasUpstreams || uncertain || g.hint == hintGreylisting {
		spacing = max(spacing, doubtInterval)
	}
	if g.defersContent() {
		spacing = max(spacing, contentSampleInterval)
	}
	return min(spacing, maxInterval)
}

// maySample reports whether a waiter may be retried ahead of its schedule. A rejection that has no evidence either way
// is repeated twice. For content, that happens only once, and not at all if another node has transmitted it too.
// A single message waits for new mail to test the hop, unless this node cannot see that because a helper sends its mail.
func (g *group) maySample(f *failure, a assessment, now time.Time) bool {
	switch {
	case f.retryEarly || !g.rejected:
		return f.retryEarly
	case g.releasedAt.After(f.lastFailedAt):
		return true
	case f.due || now.Sub(f.lastFailedAt) < time.Duration(f.tries*f.tries)*doubtInterval:
		return false
	case g.kind == event.ErrorContent:
		return f.tries == 1 && f.triedEverywhereAt.IsZero() && !f.inherited && (!g.transmitted || !a.single || f.helped)
	}
	return f.tries <= 2
}

// sortForRetry puts the waiters first whose sender and domain were tried longest ago, so that a sender or domain that
// keeps failing cannot hide a repair.
func (g *group) sortForRetry(list []*failure) {
	tried := func(f *failure) int64 { return timeutil.Later(f.lastFailedAt, f.chosenAt).UnixNano() }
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
