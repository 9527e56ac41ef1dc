package delegation

import "time"

// A next hop may defer any node's mail at random, and a helper then usually gets through. Deferrals therefore count
// against this node only if they outweigh its deliveries. The score for that is a cumulative sum that never falls below
// zero, so a long healthy period does not hide a new fault. It rises while more than a third of the attempts fail.
const (
	// A deferral adds deferralWeight to the score, and a delivery subtracts 1.
	deferralWeight = 2
	// From suspectScore on, a cause is suspect.
	suspectScore = 2 * deferralWeight
	// The more mail there is, the longer are the runs of deferrals that chance produces. A delegation starts at
	// maxScore at once, at briefScore if the cause has been suspect for briefSuspicion, and at lastingScore after minHold.
	maxScore       = 8 * deferralWeight
	briefScore     = 4 * deferralWeight
	lastingScore   = 3 * deferralWeight
	briefSuspicion = 2 * time.Second
)

// CountDeferral adds a failure about which the helpers are asked to the score of its cause, if it is a Deferral. Unlike
// RecordHelp, it is called in the order of this node's attempts.
func (c *Causes) CountDeferral(f Failure) {
	if !f.Deferral {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryLocked(f)
	e.score = min(e.score+deferralWeight, maxScore)
}

// isChanceLocked reports whether the deferrals of an entry may still be chance, although helpers have overcome several.
// If they are suspect, it starts the period that becomes the first hold, so that weighing them does not delay the alert.
func (c *Causes) isChanceLocked(e *entry, f Failure) bool {
	now := c.table.Now()
	if !f.Deferral || now.Sub(c.ownTransaction) > idleTTL {
		return false
	}
	if !e.suspect && e.score >= suspectScore {
		e.suspect = true
		e.beginHold(f, now)
		c.notify()
	}
	// The longer the cause has been suspect, the lower is the score that rules out chance.
	switch {
	case !e.suspect:
		return true
	case now.Sub(e.since) >= minHold:
		return e.score < lastingScore
	case now.Sub(e.since) >= briefSuspicion:
		return e.score < briefScore
	}
	return e.score < maxScore
}

// recordCheck records the result of a check. For a cause that is only suspect, a failure counts like that of a message.
func (c *Causes) recordCheck(e *entry, f Failure, passed bool) {
	c.mu.Lock()
	suspect := e.suspect
	helper := e.helper
	if passed {
		e.score = 0
	}
	c.mu.Unlock()
	switch {
	case passed:
		c.RecordSuccess(f.Cause.Domain)
	case suspect:
		c.CountDeferral(f)
		c.RecordHelp(f, helper)
	default:
		c.RecordFailure(f)
	}
}
