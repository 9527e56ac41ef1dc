package limit

import (
	"slices"
	"time"
)

// A deliveryLog has at most one entry for each logResolution, and covers at least logSpan.
const (
	logResolution = 20 * time.Millisecond
	logSpan       = time.Minute
)

// deliveryLog counts recent deliveries, in a space that does not grow with their rate.
type deliveryLog struct {
	total   int
	entries []logEntry // oldest first
}

// logEntry holds the number of deliveries before a time.
type logEntry struct {
	at    time.Time
	total int
}

// add records a delivery.
func (l *deliveryLog) add(now time.Time) {
	if n := len(l.entries); n == 0 || now.Sub(l.entries[n-1].at) >= logResolution {
		l.entries = append(l.entries[l.search(now.Add(-logSpan)):], logEntry{at: now, total: l.total})
	}
	l.total++
}

// countSince returns the number of deliveries since t. It may miss those within logResolution of t.
func (l *deliveryLog) countSince(t time.Time) int {
	i := l.search(t)
	if i == len(l.entries) {
		return 0
	}
	return l.total - l.entries[i].total
}

// search returns the index of the first entry that is not before t.
func (l *deliveryLog) search(t time.Time) int {
	i, _ := slices.BinarySearchFunc(l.entries, t, func(e logEntry, t time.Time) int { return e.at.Compare(t) })
	return i
}
