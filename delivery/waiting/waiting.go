// Package waiting knows what put-off mail waits for: hosts that cannot be reached, and domains
// without a route for now. Of each cause it has one recipient as an example, with whom somebody
// can find out whether the cause is gone. It says when to look.
//
// It is soft state of one process, for the shards that it leads.
package waiting

import (
	"sync"
	"time"

	"quorumta/mail"
)

// Cause is what recipients wait for: the name of a host in lower case, or their domain where no
// host is known.
type Cause struct{ Host, Domain string }

// Example is a recipient who waits.
type Example struct {
	ID        mail.MessageID
	Recipient uint32
}

const (
	// first is how soon after the first failure somebody looks.
	first = time.Second
	// rested is how long a cause is let alone at first that was thought to be gone and was
	// not, and longest how long at most.
	rested, longest = 10 * time.Second, 15 * time.Minute
	// remembered is how long a cause is known after it was found gone.
	remembered = time.Hour
	// most bounds the memory.
	most = 10_000
)

// cause is what is known of a Cause.
type cause struct {
	Example
	// next is when somebody is to look; wait is how long that was put off the last time.
	next time.Time
	wait time.Duration
	// rest is the least that it is put off, since it was found gone in vain.
	rest time.Duration
	// gone is when it was found gone; zero while it is not.
	gone time.Time
	busy bool
	// asked: an operator wants to know.
	asked bool
}

// List has the causes of a process; safe for concurrent use.
type List struct {
	// stirred is sent to when one may be due earlier than Rest has said.
	stirred chan struct{}

	mu     sync.Mutex
	causes map[Cause]*cause
}

// New makes an empty list.
func New() *List { return &List{stirred: make(chan struct{}, 1), causes: map[Cause]*cause{}} }

// Stirred is sent to when a cause may be due earlier than Rest has said. It has one reader.
func (l *List) Stirred() <-chan struct{} { return l.stirred }

func (l *List) stir() {
	select {
	case l.stirred <- struct{}{}:
	default:
	}
}

// Rest is how long nothing is due, an hour at most.
func (l *List) Rest(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	rest := time.Hour
	for _, x := range l.causes {
		if !x.busy && x.gone.IsZero() {
			rest = min(rest, max(0, x.next.Sub(now)))
		}
	}
	return rest
}

// Add notes a recipient who waits. tried says that this was found by an attempt.
func (l *List) Add(c Cause, x Example, tried bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.causes[c]
	switch {
	case known == nil && len(l.causes) >= most:
	case known == nil:
		l.causes[c] = &cause{Example: x, next: now.Add(first)}
		l.stir()
	case known.gone.IsZero():
		known.Example = x
	default:
		known.Example, known.gone, known.wait = x, time.Time{}, 0
		if tried {
			known.rest = min(max(2*known.rest, rested), longest)
		}
		known.next = now.Add(max(first, known.rest))
		l.stir()
	}
}

// Due is a cause that somebody is to look at now.
type Due struct {
	Cause
	Example
	// Asked: an operator wants to know.
	Asked bool
}

// Take returns causes that are to be looked at, at most n. Each is kept from being taken again until
// Found, Still or Forget says what came of it.
func (l *List) Take(n int, now time.Time) []Due {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []Due
	for c, x := range l.causes {
		switch {
		case len(list) == n:
			return list
		case !x.gone.IsZero():
			if now.Sub(x.gone) > remembered {
				delete(l.causes, c)
			}
		case !x.busy && !now.Before(x.next):
			x.busy = true
			list = append(list, Due{c, x.Example, x.asked})
		}
	}
	return list
}

// Still notes that a cause is not gone. The next look is after least at first, each time later, and
// after longest at most.
func (l *List) Still(c Cause, least, longest time.Duration, now time.Time) {
	l.end(c, func(x *cause) {
		x.wait = min(max(2*x.wait, least), longest)
		x.next = now.Add(max(x.wait, x.rest))
	})
}

// Later has a cause looked at again after a time, with the same question: nobody could look.
func (l *List) Later(d Due, after time.Duration, now time.Time) {
	l.end(d.Cause, func(x *cause) { x.next, x.asked = now.Add(after), d.Asked })
}

// Gone notes that a cause is gone.
func (l *List) Gone(c Cause, now time.Time) { l.end(c, func(x *cause) { x.gone = now }) }

// Forget notes that the example waits no more. The cause stays if it has got another one meanwhile.
func (l *List) Forget(d Due) {
	l.end(d.Cause, func(x *cause) {
		if x.Example == d.Example {
			delete(l.causes, d.Cause)
		}
	})
}

func (l *List) end(c Cause, change func(*cause)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if x := l.causes[c]; x != nil {
		x.busy, x.asked = false, false
		change(x)
		l.stir()
	}
}

// CheckNow makes the checks of these hosts due at once. Their names are in lower case.
func (l *List) CheckNow(hosts map[string]bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for host := range hosts {
		if x := l.causes[Cause{Host: host}]; x != nil && x.gone.IsZero() {
			x.next, x.rest, x.wait, x.asked = now, 0, 0, true
		}
	}
	l.stir()
}
