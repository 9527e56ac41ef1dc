package delegation

import "time"

// RecordOwnDelivery records that this node has delivered mail, as a leader or as a helper, in a session and a
// transaction that began at the given times. That ends a delegation that rests on an earlier stall.
func (c *Causes) RecordOwnDelivery(session, transaction time.Time) {
	c.mu.Lock()
	if session.After(c.ownSession) {
		c.ownSession = session
	}
	if transaction.After(c.ownTransaction) {
		c.ownTransaction = transaction
	}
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

// ignoreStallLocked reports whether f is a stall that says nothing about this node, because it has got through the
// same stage since. A stall that begins within maxHold after another was excused is not chance.
func (c *Causes) ignoreStallLocked(f *Failure) bool {
	succeededAt := c.ownTransaction
	if f.Stage == Connecting {
		succeededAt = c.ownSession
	}
	recurs := f.StalledAt.After(c.stallIgnoredAt) && f.StalledAt.Sub(c.stallIgnoredAt) < maxHold
	if f.StalledAt.IsZero() || !succeededAt.After(f.StalledAt) || recurs {
		return false
	}
	if f.StalledAt.After(c.stallIgnoredAt) {
		c.stallIgnoredAt = c.table.Now()
	}
	return true
}
