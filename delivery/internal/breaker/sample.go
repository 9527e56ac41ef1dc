package breaker

import (
	"cmp"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// The interval between a group's samples grows from minSampleInterval to usualSampleInterval, and becomes
	// maxSampleInterval once its newest waiter has reached longWait.
	minSampleInterval   = 5 * time.Second
	usualSampleInterval = 30 * time.Second
	maxSampleInterval   = 5 * time.Minute
	longWait            = time.Hour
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
	// Changed is set if the breaker has opened or closed since the last Poll.
	Changed bool
}

// TrySoon makes the next Poll retry a sample of each group, and ends the pauses of senders. b may be nil.
func (b *Breaker) TrySoon() {
	b.eachGroup(func(g *group) {
		g.credit++
		clear(g.limited)
	})
}

// RetryAll makes Poll retry all waiting recipients, because they may have a new route. b may be nil.
func (b *Breaker) RetryAll() {
	b.eachGroup(func(g *group) {
		g.credit = len(g.waiters)
		for _, f := range g.evidence {
			f.expires = time.Time{}
		}
	})
}

// Poll returns what must be done now. One goroutine at a time must call it regularly while the breaker is Active.
// stateOf returns the state and the stored reply of a recipient, and is called without locks.
func (b *Breaker) Poll(stateOf func(Key) (State, mail.Reply)) (w Work) {
	var groups []*group
	b.eachGroup(func(g *group) { groups = append(groups, g) })
	for _, g := range groups {
		for removed := sweepSize; removed >= sweepSize/2; {
			removed = b.sweep(g, stateOf)
		}
		b.mu.Lock()
		chosen := g.choose(&b.controls, b.now())
		b.mu.Unlock()
		slices.SortFunc(chosen, func(x, y *failure) int { return cmp.Compare(x.ID, y.ID) }) // stateOf then reads a message once
		for _, f := range chosen {
			state, _ := stateOf(f.Key)
			b.mu.Lock()
			if state == Deferred {
				f.due = true
				w.Retry = append(w.Retry, f.Key)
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
		return len(g.waiters)+len(g.evidence)+len(g.mistakes) == 0 && (g.hint != hintAccess || len(g.domains) == 0)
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
			if state == Gone && !f.chosen.IsZero() { // another node or upstream may have delivered it
				g.credit += releaseFactor
			}
		}
		b.mu.Unlock()
	}
	return removed
}

// choose returns the waiters to retry now: those whose next rejection would be final, as many as the group has credit
// for, and otherwise one sample per interval.
func (g *group) choose(c *controls, now time.Time) (chosen []*failure) {
	a := g.assess(c, now)
	if !g.sampled {
		return nil
	}
	count := min(g.credit, maxRetries)
	sampling := count == 0 && now.Sub(g.lastSample) >= g.sampleInterval(now)
	if sampling {
		count = 1
	}
	hasContrast := c.contrast(g.neededDomains())
	var others []*failure
	for _, f := range g.waiters {
		if f.delegated || now.Sub(f.chosen) < minSampleInterval {
			continue
		}
		overdue := a.isOverdue(f, now) && now.Sub(f.last) >= minSampleInterval
		if g.rejected && !f.due && len(chosen) < maxRetries && (overdue || hasContrast(f.domain, f.last)) {
			chosen = append(chosen, f)
		} else if count > 0 && (!sampling || g.maySample(f, a, now)) {
			others = append(others, f)
		}
	}
	if len(others) > 0 {
		g.sortForRetry(others)
		chosen = append(chosen, others[:min(count, len(others))]...)
		if count == 1 && g.kind != event.ErrorRecipient { // the reply was for the whole message, which is sent only once
			id := others[0].ID
			siblings := slices.DeleteFunc(others[1:], func(f *failure) bool { return f.ID != id })
			chosen = append(chosen, siblings[:min(len(siblings), maxSampleRecipients-1)]...)
		}
		g.lastSample = now
		g.probed = time.Time{}
	}
	g.credit = max(0, min(g.credit, len(others))-count)
	for _, f := range chosen {
		f.chosen = now
	}
	return chosen
}

// sampleInterval returns the time from one sample to the next.
func (g *group) sampleInterval(now time.Time) time.Duration {
	age := now.Sub(g.grown)
	interval := min(age/8, usualSampleInterval)
	switch {
	case g.hint == hintLimit: // a limit passes with time, and attempts may count against it
		lasted := g.lastSample.Sub(g.Since)
		interval = max(min(lasted, usualSampleInterval), lasted/2)
	case age >= longWait, len(g.waiters) == 1 && len(g.evidence) == 0:
		interval = age / 4
	}
	if g.upstreams || (g.hint.blamesMail() && !g.rejected) {
		interval = max(interval, usualSampleInterval)
	}
	return min(max(interval, minSampleInterval), maxSampleInterval)
}

// maySample limits how often rejected content is transmitted, since a gateway may quarantine or report it each time.
func (g *group) maySample(f *failure, a assessment, now time.Time) bool {
	switch {
	case !g.rejected || g.kind != event.ErrorContent || g.hint == hintAccess:
		return true
	case !a.shared:
		return f.tries == 1 && !f.due && now.Sub(f.last) >= usualSampleInterval
	}
	return now.Sub(f.last) >= min(time.Duration(f.tries)*2*minSampleInterval, 2*usualSampleInterval)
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
