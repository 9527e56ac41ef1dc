package delegation

import (
	"context"
	"sync"
	"time"

	"quorumta/internal/timeutil"
)

const (
	// After a local failure, mail stays with its helper for minHold. That time doubles, up to maxHold, whenever
	// the next local attempt fails too, except with Failure.CheckOften.
	minHold = time.Minute
	maxHold = 10 * time.Minute
	// After all nodes have failed, the helpers are not asked for minPause, which doubles up to maxPause.
	minPause = 30 * time.Second
	maxPause = 15 * time.Minute
	// A cause that no mail has met is forgotten after idleTTL. If checks show that it persists, it is kept for
	// checkedTTL.
	idleTTL    = time.Hour
	checkedTTL = 24 * time.Hour
	// blockTTL is how long connection failures at a public destination are attributed to its block.
	blockTTL = time.Hour
	// maxEntries limits the causes of one record, and maxChecks those that are checked at once.
	maxEntries = 10_000
	maxChecks  = 100
	// checkInterval is how often causes are polled if one of them can be checked.
	checkInterval = 5 * time.Second
)

// entry is what the leader knows about one cause.
type entry struct {
	Failure
	// helper is the last node that got further than this one. active is false if all nodes have failed since.
	helper string
	active bool
	// since is when the entry's first hold began, and usedAt when mail last met it.
	since, usedAt time.Time
	// firstSummary is the Summary at that start, so that a fault is one time series.
	firstSummary string
	// hold is the length of the period that ends at holdUntil.
	hold      time.Duration
	holdUntil time.Time
	// checking is set while its check runs.
	checking bool
	// helped is set once a helper has overcome a sporadic failure. Only a further one makes the entry active.
	helped bool
	// score weighs deferrals against deliveries (deferrals.go). suspect is set if the entry is not active yet, although
	// its first hold has begun.
	score   int
	suspect bool
	// wantsTrial is set if the next new message should go through a helper, and trials counts those that have.
	wantsTrial bool
	trials     int
	// repeated is set if this node has failed again after a hold.
	repeated bool
	// onlyStalls is set if all failures since it became active were timeouts before the content.
	onlyStalls bool
	// Failures of pausedVariant are not delegated before pausedUntil.
	pause         time.Duration
	pausedUntil   time.Time
	pausedVariant string
}

// beginHold starts the first hold for a failure.
func (e *entry) beginHold(f Failure, now time.Time) {
	e.Failure = f
	e.since = now
	e.hold = minHold
	e.holdUntil = now.Add(minHold)
}

// endPause lets the helpers be asked again.
func (e *entry) endPause() {
	e.pause = 0
	e.pausedUntil = time.Time{}
}

// extendHold starts a longer hold if the last one has ended.
func (e *entry) extendHold(now time.Time) {
	if !e.active || now.Before(e.holdUntil) {
		return
	}
	e.repeated = true
	if !e.CheckOften {
		e.hold = timeutil.Backoff{Min: minHold, Max: maxHold}.Next(e.hold)
	}
	e.holdUntil = now.Add(e.hold)
}

// ttl returns how long the entry is kept if no mail meets it.
func (e *entry) ttl() time.Duration {
	switch {
	case e.active && e.Sporadic && !e.repeated: // it must not hide an outage of the hop
		return maxHold
	case e.active && e.Check != nil && !e.Public:
		return checkedTTL
	}
	return idleTTL
}

// Causes is the part of a next hop's record that says how other nodes have fared where this one failed. A lost entry
// costs one more failed attempt. It is safe for concurrent use.
type Causes struct {
	table  *Table
	notify func()

	mu sync.Mutex // guards all below
	// entries is indexed by Cause.Domain. active and checking count the entries with those flags.
	entries          map[string]*entry
	active, checking int
	// These are the times of the last block, the last delivery by a helper, and the last check with an envelope.
	blockedAt, deliveredAt, offeredAt time.Time
	// ownSession and ownTransaction are the latest starts of those in which this node has delivered mail.
	ownSession, ownTransaction time.Time
	// stallIgnoredAt is when a stall was last put down to chance.
	stallIgnoredAt time.Time
}

// RecordFailure records a failure on this node.
func (c *Causes) RecordFailure(f Failure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[f.Cause.Domain]; e != nil {
		e.Failure = f
		e.onlyStalls = e.onlyStalls && !f.StalledAt.IsZero()
		e.extendHold(c.table.Now())
	}
}

// RequestTrial records a failure after the final dot. Unless the result is known, TakeTrial then returns it once.
func (c *Causes) RequestTrial(f Failure) {
	c.RecordFailure(f)
	c.CountDeferral(f)
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryLocked(f)
	e.wantsTrial = !e.active && (e.pausedVariant != f.Variant || !e.usedAt.Before(e.pausedUntil))
}

// TakeTrial returns the failure for which a new message should go through a helper, and the number of that trial from 1.
// The number is 0 if there is none.
func (c *Causes) TakeTrial() (f Failure, number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[""]
	if e == nil || !e.wantsTrial {
		return Failure{}, 0
	}
	e.wantsTrial = false
	e.trials++
	return e.Failure, e.trials
}

// IsPaused reports whether all nodes have recently had this failure, so that the helpers need not be asked.
func (c *Causes) IsPaused(f Failure) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[f.Cause.Domain]
	return e != nil && e.pausedVariant == f.Variant && c.table.Now().Before(e.pausedUntil)
}

// RecordHelp records that a helper got further than this node. It reports whether that starts a delegation.
func (c *Causes) RecordHelp(f Failure, helper string) (started bool) {
	c.mu.Lock()
	if c.ignoreStallLocked(&f) {
		c.mu.Unlock()
		return false
	}
	e := c.entryLocked(f)
	// A sporadic failure starts a delegation only if it has recurred too often to be chance.
	started = !e.active && (!f.Sporadic || (e.helped && !c.isChanceLocked(e, f)))
	e.helped = true
	e.helper = helper
	if started {
		c.activateLocked(e, f)
	}
	c.mu.Unlock()
	if started {
		c.notify()
		c.table.Log.Warn("this node cannot deliver; another node takes over", "cause", f.Subject,
			"domain", f.Cause.Domain, "reason", f.Reason, "helper", helper)
	}
	return started
}

// RecordFailureEverywhere records that no helper got further than this node, and pauses delegation for the failure.
func (c *Causes) RecordFailureEverywhere(f Failure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryLocked(f)
	c.deactivateLocked(e)
	if !f.Sporadic && c.active > 0 {
		c.deleteMatchingLocked(func(other *entry) bool { return other.active && other.Sporadic })
	}
	e.repeated = false
	e.helped = false
	e.score = 0
	e.pausedVariant = f.Variant
	// The pause doubles, unless the previous one is still running.
	if !e.usedAt.Before(e.pausedUntil) {
		e.pause = min(max(2*e.pause, minPause), maxPause)
		e.pausedUntil = e.usedAt.Add(e.pause)
	}
}

// RecordHelperLost ends the delegation of a cause whose helper is down. It starts no pause, since that node may only be
// restarting.
func (c *Causes) RecordHelperLost(domain string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[domain]; e != nil {
		c.deactivateLocked(e)
	}
}

// entryLocked returns the entry for a failure, and marks it as used. At the limit, a new entry replaces a random one.
func (c *Causes) entryLocked(f Failure) *entry {
	e := c.entries[f.Cause.Domain]
	if e == nil {
		for _, other := range c.entries {
			if len(c.entries) < maxEntries {
				break
			}
			c.deleteLocked(other)
		}
		e = &entry{Failure: f}
		c.entries[f.Cause.Domain] = e
		c.table.size.Add(1)
		c.notify()
	}
	e.usedAt = c.table.Now()
	return e
}

// activateLocked starts a delegation for a failure. Deferrals continue the hold that began when they became suspect.
func (c *Causes) activateLocked(e *entry, f Failure) {
	if !e.suspect || !f.Deferral {
		e.beginHold(f, e.usedAt)
	}
	e.Failure = f
	e.firstSummary = f.Summary
	e.onlyStalls = !f.StalledAt.IsZero()
	e.suspect = false
	e.active = true
	c.active++
	e.endPause()
	e.extendHold(e.usedAt)
}

// deactivateLocked marks an entry as neither active nor suspect.
func (c *Causes) deactivateLocked(e *entry) {
	e.suspect = false
	if e.active {
		e.active = false
		c.active--
	}
}

// deleteLocked deletes an entry.
func (c *Causes) deleteLocked(e *entry) {
	c.deactivateLocked(e)
	delete(c.entries, e.Cause.Domain)
	c.table.size.Add(-1)
}

// deleteMatchingLocked deletes the matching entries.
func (c *Causes) deleteMatchingLocked(match func(*entry) bool) {
	for _, e := range c.entries {
		if match(e) {
			c.deleteLocked(e)
		}
	}
}

// RecordSuccess records that this node got past a cause. A success during the hold does not count, so that an
// intermittent fault does not make delegation flap.
func (c *Causes) RecordSuccess(domain string) {
	if ended := c.end(domain); ended != nil {
		c.table.Log.Info("this node delivers again", "cause", ended.Subject, "helper", ended.helper)
	}
}

// end records that the cause for a domain has passed, and returns its entry if mail was being delegated. It does
// nothing during the hold, in which mail stays with the helper, and only lowers the score of an inactive cause that has
// some left. Otherwise it deletes the entry and, if that was active, similar entries of other domains: the repair
// probably covers them too, and their mail may never return to show that.
func (c *Causes) end(domain string) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[domain]
	if e == nil || (e.active && c.table.Now().Before(e.holdUntil)) {
		return nil
	}
	if !e.active && e.score > 1 {
		e.score--
		e.endPause()
		return nil
	}
	wasActive := e.active
	c.deleteLocked(e)
	if !wasActive {
		return nil
	}
	c.deleteMatchingLocked(func(other *entry) bool {
		return other.Subject == e.Subject && (other.Check == nil || other.Stage == Transaction)
	})
	return e
}

// ActiveFailure returns the failure for which a helper is delivering, if there is one. held is true if new mail should not
// be tried on this node first.
func (c *Causes) ActiveFailure(domain string) (f Failure, held, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[domain]
	if e == nil || !e.active {
		return Failure{}, false, false
	}
	f = e.Failure
	f.Reason = f.Summary // the reply was about another message
	return f, e.Sticky && c.table.Now().Before(e.holdUntil), true
}

// Helper returns the node that last helped with a cause, or "". Asking it first keeps greylisted mail at one address.
func (c *Causes) Helper(domain string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[domain]; e != nil {
		return e.helper
	}
	return ""
}

// TakeRetry reports whether the helpers should be asked about a cause, although no mail is due. It does so at most
// once per minPause.
func (c *Causes) TakeRetry(cause Cause) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.table.Now()
	if e := c.entries[cause.Domain]; e != nil && (now.Before(e.pausedUntil) || now.Sub(e.usedAt) < minPause) {
		return false
	}
	c.entryLocked(Failure{Cause: cause})
	return true
}

// EndPausesBy ends the pauses no later than at, because some node has reached the destination.
func (c *Causes) EndPausesBy(at time.Time) {
	c.each(func(e *entry) {
		if e.pausedUntil.After(at) {
			e.pausedUntil = at
		}
	})
}

// Resume ends the pauses and holds, because an operator may have repaired the causes.
func (c *Causes) Resume() {
	c.each(func(e *entry) {
		e.pausedUntil = time.Time{}
		e.holdUntil = time.Time{}
	})
}

// Clear forgets all causes.
func (c *Causes) Clear() { c.each(c.deleteLocked) }

// each calls f for each entry with the lock held.
func (c *Causes) each(f func(*entry)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		f(e)
	}
}

// Poll deletes the expired causes, and returns the checks of those whose hold has ended. The caller must run them all,
// and call Poll again after the returned delay unless that is 0.
func (c *Causes) Poll() (checks []func(context.Context), nextPoll time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.table.Now()
	c.deleteMatchingLocked(func(e *entry) bool { return now.Sub(e.usedAt) > e.ttl() })
	if len(c.entries) == 0 {
		return nil, 0
	}
	nextPoll = minHold
	for _, e := range c.entries {
		if (!e.active && !e.suspect) || e.Check == nil {
			continue
		}
		nextPoll = checkInterval
		// A hop that refuses this node has an entry for each domain, and one envelope stands for them all.
		covered := e.Stage == Transaction && now.Sub(c.offeredAt) < minPause
		if covered || e.checking || now.Before(e.holdUntil) || c.checking == maxChecks {
			continue
		}
		if e.Stage == Transaction {
			c.offeredAt = now
		}
		checks = append(checks, c.startCheckLocked(e))
	}
	return checks, nextPoll
}

// startCheckLocked returns a function that checks a cause and records the result.
func (c *Causes) startCheckLocked(e *entry) func(context.Context) {
	f := e.Failure
	e.checking = true
	c.checking++
	return func(ctx context.Context) {
		defer func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			e.checking = false
			c.checking--
		}()
		c.recordCheck(e, f, f.Check(ctx))
	}
}

// RecordBlock records that a provider or public host has blocked or throttled this node.
func (c *Causes) RecordBlock() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blockedAt = c.table.Now()
}

// IsBlocked reports whether RecordBlock was called within blockTTL.
func (c *Causes) IsBlocked() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.table.Now().Sub(c.blockedAt) < blockTTL
}

// RecordDelivery records that a helper has delivered mail.
func (c *Causes) RecordDelivery() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deliveredAt = c.table.Now()
}

// DeliveredRecently reports whether mail is still delegated, and RecordDelivery was called within maxHold.
func (c *Causes) DeliveredRecently() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active > 0 && c.table.Now().Sub(c.deliveredAt) < maxHold
}

// IsDelegated reports whether a helper is delivering mail.
func (c *Causes) IsDelegated() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active > 0
}
