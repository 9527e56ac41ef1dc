package delivery

import (
	"sync"
	"time"

	"quorumta/mail"
)

// WaitCause is what recipients are blocked on: a lowercase host name, or their domain if no host is known.
type WaitCause struct{ Host, Domain string }

// SampleRecipient is a sample recipient that is blocked on a WaitCause.
type SampleRecipient struct {
	ID        mail.MessageID
	Recipient uint32
}

const (
	// firstCheckDelay is the time from the first failure to the first check.
	firstCheckDelay = time.Second
	// minProbeBackoff and maxProbeBackoff limit the delay for a cause that seemed resolved but failed again.
	minProbeBackoff, maxProbeBackoff = 10 * time.Second, 15 * time.Minute
	// resolvedTTL is how long a resolved cause is remembered.
	resolvedTTL = time.Hour
	// maxCauses limits the size of a ProbeScheduler.
	maxCauses = 10_000
)

// causeSchedule is the check schedule of a WaitCause.
type causeSchedule struct {
	SampleRecipient
	// nextAt is when the next check is due, and wait the last interval between checks.
	nextAt   time.Time
	interval time.Duration
	// backoff is the minimum interval, set when the cause seemed resolved but failed again.
	backoff time.Duration
	// resolvedAt is when the cause was found resolved, or zero.
	resolvedAt time.Time
	busy       bool
	// requested is set if an operator requested the check.
	requested bool
}

// ProbeScheduler schedules all probes of next hops. It is safe for concurrent use.
//
// For each unreachable host, and each domain that temporarily has no route, it keeps one sample recipient with which
// to check for recovery. Other probes are named tasks. This is soft state of one process, for the shards that it
// leads.
type ProbeScheduler struct {
	// wake is the channel that Rescheduled returns.
	wake chan struct{}

	mu     sync.Mutex
	causes map[WaitCause]*causeSchedule
	tasks  map[string]*probeTask
}

// NewProbeScheduler returns an empty ProbeScheduler.
func NewProbeScheduler() *ProbeScheduler {
	return &ProbeScheduler{wake: make(chan struct{}, 1), causes: map[WaitCause]*causeSchedule{}, tasks: map[string]*probeTask{}}
}

// Rescheduled returns a channel that signals when a check may be due earlier than UntilNextCheck reported. It must have only
// one reader.
func (l *ProbeScheduler) Rescheduled() <-chan struct{} { return l.wake }

// notify signals the Rescheduled channel without blocking.
func (l *ProbeScheduler) notify() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// UntilNextCheck returns the time until the next check is due, at most an hour.
func (l *ProbeScheduler) UntilNextCheck(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	pause := time.Hour
	for _, x := range l.causes {
		if !x.busy && x.resolvedAt.IsZero() {
			pause = min(pause, max(0, x.nextAt.Sub(now)))
		}
		if pause == 0 { // thousands may be due
			return 0
		}
	}
	for _, t := range l.tasks {
		if !t.busy {
			pause = min(pause, max(0, t.nextAt.Sub(now)))
		}
	}
	return pause
}

// Add records that recipient x is blocked on c. tried is set if an actual delivery attempt failed. New causes
// are ignored while the list is full.
func (l *ProbeScheduler) Add(c WaitCause, x SampleRecipient, tried bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.causes[c]
	if known == nil && len(l.causes) >= maxCauses {
		return
	}
	switch {
	case known == nil:
		l.causes[c] = &causeSchedule{SampleRecipient: x, nextAt: now.Add(firstCheckDelay)}
		l.notify()
	case known.resolvedAt.IsZero():
		known.SampleRecipient = x
	default:
		known.SampleRecipient = x
		known.resolvedAt = time.Time{}
		known.interval = 0
		if tried {
			known.backoff = min(max(2*known.backoff, minProbeBackoff), maxProbeBackoff)
		}
		known.nextAt = now.Add(max(firstCheckDelay, known.backoff))
		l.notify()
	}
}

// DueProbe is a cause whose check is due.
type DueProbe struct {
	WaitCause
	SampleRecipient
	// Requested is set if an operator requested the check.
	Requested bool
}

// TakeDue returns up to n causes whose check is due. Each is not returned again until MarkResolved, MarkBlocked, Postpone or
// Remove reports the result.
func (l *ProbeScheduler) TakeDue(n int, now time.Time) []DueProbe {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []DueProbe
	for c, x := range l.causes {
		switch {
		case len(list) == n:
			return list
		case !x.resolvedAt.IsZero():
			if now.Sub(x.resolvedAt) > resolvedTTL {
				delete(l.causes, c)
			}
		case !x.busy && !now.Before(x.nextAt):
			x.busy = true
			list = append(list, DueProbe{c, x.SampleRecipient, x.requested})
		}
	}
	return list
}

// MarkBlocked records that c persists. The interval to the next check starts at shortest and doubles up to longest, but
// is never below the cause's backoff.
func (l *ProbeScheduler) MarkBlocked(c WaitCause, shortest, longest time.Duration, now time.Time) {
	l.finishCheck(c, func(x *causeSchedule) {
		x.interval = min(max(2*x.interval, shortest), longest)
		x.nextAt = now.Add(max(x.interval, x.backoff))
	})
}

// Postpone reschedules a check that could not be performed.
func (l *ProbeScheduler) Postpone(d DueProbe, after time.Duration, now time.Time) {
	l.finishCheck(d.WaitCause, func(x *causeSchedule) {
		x.nextAt = now.Add(after)
		x.requested = d.Requested
	})
}

// MarkResolved records that c is resolved.
func (l *ProbeScheduler) MarkResolved(c WaitCause, now time.Time) {
	l.finishCheck(c, func(x *causeSchedule) { x.resolvedAt = now })
}

// Remove removes the cause of d because its sample recipient has stopped waiting. The cause stays if it has
// received a new sample meanwhile.
func (l *ProbeScheduler) Remove(d DueProbe) {
	l.finishCheck(d.WaitCause, func(x *causeSchedule) {
		if x.SampleRecipient == d.SampleRecipient {
			delete(l.causes, d.WaitCause)
		}
	})
}

// finishCheck ends the running check of c and calls change to record its result.
func (l *ProbeScheduler) finishCheck(c WaitCause, change func(*causeSchedule)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if x := l.causes[c]; x != nil {
		x.busy = false
		x.requested = false
		change(x)
		l.notify()
	}
}

// CheckNow makes the checks of these hosts due at once. Their names are in lower case.
func (l *ProbeScheduler) CheckNow(hosts map[string]bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for host := range hosts {
		if x := l.causes[WaitCause{Host: host}]; x != nil && x.resolvedAt.IsZero() {
			x.nextAt = now
			x.backoff = 0
			x.interval = 0
			x.requested = true
		}
	}
	l.notify()
}
