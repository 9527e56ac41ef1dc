package queue

import "time"

// Retention holds the periods for which completed messages are retained.
type Retention struct {
	// History applies to their history. The minimum is one hour, during which a reused ID must be detected.
	History time.Duration
	// Content applies to their content, for resending; 0 means none.
	Content time.Duration
	// Undelivered applies to a failed message whose bounce has failed too. Unless it is 0, every failed message is
	// retained until its bounce has ended.
	Undelivered time.Duration
	// Failed applies to all failed mail of our own clients, whatever became of its bounces; 0 means none.
	Failed time.Duration
	// Provisional means that the cluster's periods may be longer, so nothing may expire yet.
	Provisional bool
}

// indefiniteRetention is a period that nothing has outlasted. It does not reach back beyond the Unix epoch.
const indefiniteRetention = 25 * 365 * 24 * time.Hour

// retention returns the current periods.
func (q *Queue) retention() Retention {
	var r Retention
	if q.o.Retention != nil {
		r = q.o.Retention()
	}
	r.History = max(r.History, time.Hour)
	return r
}

// expiryAges returns the ages at which a leader deletes data.
func (q *Queue) expiryAges() Retention {
	if r := q.retention(); !r.Provisional {
		return r
	}
	return Retention{History: indefiniteRetention, Content: indefiniteRetention, Undelivered: indefiniteRetention, Failed: indefiniteRetention}
}

// HistoryRetention returns how long the history of a completed message is currently retained.
func (q *Queue) HistoryRetention() time.Duration { return q.retention().History }

// retainsContent reports whether the content of a new message is retained after its completion.
func (q *Queue) retainsContent() bool { return q.retention().Content > 0 }
