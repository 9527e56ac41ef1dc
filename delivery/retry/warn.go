package retry

import "time"

// Warnings lists the message ages at which delay warnings are sent, in ascending order. As in Exim, the last
// gap repeats: 4h, 8h, 1d continues with 1d16h, 2d8h and so on. A single age does not repeat.
type Warnings []time.Duration

// IsDue reports whether warning number sent (from 0) is due.
func (w Warnings) IsDue(accepted time.Time, sent uint32, now time.Time) bool {
	at, ok := w.Next(accepted, sent)
	return ok && !now.Before(at)
}

// Next returns when warning number sent (from 0) is due. ok is false if there is no such warning. Beyond the listed
// times, warnings repeat at the interval between the last two.
func (w Warnings) Next(accepted time.Time, sent uint32) (at time.Time, ok bool) {
	n := len(w)
	if uint64(sent) < uint64(n) {
		return accepted.Add(w[sent]), true
	}
	if n < 2 || sent >= maxWarnings {
		return time.Time{}, false
	}
	gap := w[n-1] - w[n-2]
	return accepted.Add(w[n-1] + time.Duration(int(sent)-n+1)*gap), gap > 0
}

// maxWarnings limits the repeated delay warnings for one message.
const maxWarnings = 100

// CountDue returns how many warnings are due by now. After a long outage, a single DSN covers all of them.
func (w Warnings) CountDue(accepted time.Time, now time.Time) uint32 {
	var n uint32
	for w.IsDue(accepted, n, now) {
		n++
	}
	return n
}
