package delegation

import "time"

// RecordOwnDelivery records that this node has delivered mail, as a leader or as a helper, in a session and a
// transaction that began at the given times. That ends a delegation that rests on an earlier stall.
func (c *Causes) RecordOwnDelivery(sessionStart, transactionStart time.Time) {
	c.mu.Lock()
	if sessionStart.After(c.ownSession) {
		c.ownSession = sessionStart
	}
	if transactionStart.After(c.ownTransaction) {
		c.ownTransaction = transactionStart
	}
	// The empty domain holds the cause that concerns the whole next hop.
	e := c.entries[""]
	ended := e != nil && e.active && e.onlyStalls && !e.repeated && c.ignoreStallLocked(&e.Failure)
	if ended {
		c.deleteLocked(e)
	}
	c.mu.Unlock()
	if ended {
		c.table.Log.Info("this node delivers again", "cause", e.Subject, "helper", e.helper)
	}
}

// ignoreStallLocked reports whether f is a stall (a timeout before the content) that can be put down to chance, because
// this node has since completed the same stage. If so, it records the time in c.stallIgnoredAt. A further stall that
// begins within maxHold of that time is not ignored.
func (c *Causes) ignoreStallLocked(f *Failure) bool {
	succeededAt := c.ownTransaction
	if f.Stage == Connecting {
		succeededAt = c.ownSession
	}
	recursSoon := f.StalledAt.After(c.stallIgnoredAt) && f.StalledAt.Sub(c.stallIgnoredAt) < maxHold
	if f.StalledAt.IsZero() || !succeededAt.After(f.StalledAt) || recursSoon {
		return false
	}
	// Stalls that began before the last one was ignored belong to the same incident, and do not restart the period.
	if f.StalledAt.After(c.stallIgnoredAt) {
		c.stallIgnoredAt = c.table.Now()
	}
	return true
}
