package waiting

import "time"

// Forget is the former name of Remove.
//
// Deprecated: Use [List.Remove].
func (l *List) Forget(d Due) { l.Remove(d) }

// Gone is the former name of MarkResolved.
//
// Deprecated: Use [List.MarkResolved].
func (l *List) Gone(c Cause, now time.Time) { l.MarkResolved(c, now) }

// Later is the former name of Postpone.
//
// Deprecated: Use [List.Postpone].
func (l *List) Later(d Due, after time.Duration, now time.Time) { l.Postpone(d, after, now) }

// Rest is the former name of UntilNextCheck.
//
// Deprecated: Use [List.UntilNextCheck].
func (l *List) Rest(now time.Time) time.Duration { return l.UntilNextCheck(now) }

// Still is the former name of MarkBlocked.
//
// Deprecated: Use [List.MarkBlocked].
func (l *List) Still(c Cause, shortest, longest time.Duration, now time.Time) {
	l.MarkBlocked(c, shortest, longest, now)
}

// Stirred is the former name of Rescheduled.
//
// Deprecated: Use [List.Rescheduled].
func (l *List) Stirred() <-chan struct{} { return l.Rescheduled() }

// Take is the former name of TakeDue.
//
// Deprecated: Use [List.TakeDue].
func (l *List) Take(n int, now time.Time) []Due { return l.TakeDue(n, now) }
