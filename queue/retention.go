package queue

import "time"

// Retention holds the periods that Options.History, KeepContent, KeepUndelivered and KeepFailed describe.
type Retention struct {
	History, Content, Undelivered, Failed time.Duration
	// Provisional means that the cluster's periods may be longer, so nothing may expire yet.
	Provisional bool
}

// indefinitely is a period that nothing has outlasted. It does not reach back beyond the Unix epoch.
const indefinitely = 25 * 365 * 24 * time.Hour

// retention returns the current periods.
func (q *Queue) retention() Retention {
	if q.o.Retention == nil {
		return Retention{History: q.o.History, Content: q.o.KeepContent, Undelivered: q.o.KeepUndelivered, Failed: q.o.KeepFailed}
	}
	r := q.o.Retention()
	r.History = max(r.History, time.Hour)
	return r
}

// expiry returns the ages at which a leader deletes data.
func (q *Queue) expiry() Retention {
	if r := q.retention(); !r.Provisional {
		return r
	}
	return Retention{History: indefinitely, Content: indefinitely, Undelivered: indefinitely, Failed: indefinitely}
}

// HistoryPeriod returns how long the history of a completed message is currently retained.
func (q *Queue) HistoryPeriod() time.Duration { return q.retention().History }

// retainsContent reports whether the content of a new message is retained after its completion.
func (q *Queue) retainsContent() bool { return q.retention().Content > 0 }
