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
	ended := e != nil && e.active && e.onlyStalls && !e.repeated && c.excuseStallLocked(&e.Failure)
	if ended {
		c.deleteLocked(e)
	}
	c.mu.Unlock()
	if ended {
		c.table.Log.Info("this node delivers again", "cause", e.Subject, "helper", e.helper)
	}
}

// excuseStallLocked reports whether f is a stall that says nothing about this node, because it has got through the
// same stage since. A stall that begins within maxHold after another was excused is not chance.
func (c *Causes) excuseStallLocked(f *Failure) bool {
	worked := c.ownTransaction
	if f.Stage == Connecting {
		worked = c.ownSession
	}
	recurs := f.Stalled.After(c.excused) && f.Stalled.Sub(c.excused) < maxHold
	if f.Stalled.IsZero() || !worked.After(f.Stalled) || recurs {
		return false
	}
	if f.Stalled.After(c.excused) {
		c.excused = c.table.Now()
	}
	return true
}
