package load

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/timeutil"
)

// Load is one run of the generator.
type Load struct {
	o       Options
	run     string
	content *content
	targets []*target
	tally   *tally
	next    atomic.Int64 // number of the next message
	started time.Time    // set by Run before the first session
}

// target is a node, with health state shared by the sessions.
type target struct {
	address string
	// failedAtNanos is the time of the last connection failure, in Unix nanoseconds. Sessions do not return to the
	// node for failedTargetBackoff after it.
	failedAtNanos atomic.Int64
}

// failedTargetBackoff is how long sessions avoid returning to a failed target.
const failedTargetBackoff = 3 * time.Second

// New prepares a run. It fails if there are no targets.
func New(o Options) (*Load, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	var random [5]byte
	rand.Read(random[:])
	l := &Load{o: o, run: hex.EncodeToString(random[:]), content: newContent(o)}
	for _, a := range o.Targets {
		l.targets = append(l.targets, &target{address: a})
	}
	l.tally = newTally(l.run, o.Targets)
	if o.Sign != nil {
		return l, l.content.sign(o.Sign)
	}
	return l, nil
}

// ID returns the run's random ID, which prefixes every message ID.
func (l *Load) ID() string { return l.run }

// Run sends until Duration or Count is reached or ctx is done. It returns when every started message has been
// recorded.
func (l *Load) Run(ctx context.Context) Report {
	if l.o.Duration > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.o.Duration)
		defer cancel()
	}
	l.started = time.Now()
	l.tally.start(l.started)
	var wg sync.WaitGroup
	for i := range l.o.Sessions {
		s := &session{load: l, preferred: i % len(l.targets)}
		s.current = s.preferred
		wg.Go(func() { s.run(ctx) })
	}
	wg.Wait()
	return l.tally.finish(time.Now())
}

// Report returns the results so far.
func (l *Load) Report() Report { return l.tally.report(time.Now()) }

// nextMessage waits until the next message is due and returns its number. ok is false when the run is over.
func (l *Load) nextMessage(ctx context.Context) (n int64, ok bool) {
	if ctx.Err() != nil {
		return 0, false
	}
	n = l.next.Add(1) - 1
	if l.o.Count > 0 && n >= l.o.Count {
		return 0, false
	}
	if l.o.Rate <= 0 {
		return n, true
	}
	due := l.started.Add(time.Duration(float64(n) / l.o.Rate * float64(time.Second)))
	return n, timeutil.Sleep(ctx, time.Until(due))
}
