package worker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"quorumta/delivery/crew"
	"quorumta/delivery/failures"
	"quorumta/delivery/meters"
	"quorumta/delivery/outcome"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/sorting"
	"quorumta/delivery/suspension"
	"quorumta/delivery/window"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Dispatcher is who makes the jobs that workers carry out. All workers call it, at any
// time.
type Dispatcher interface {
	// Office is where the recipients of a job are claimed; nil where this node does
	// not lead their shard any more.
	Office(o window.Office) *queue.Office
	// MayDeliver reports whether an office may deliver: its store is well, and its
	// lease runs. It is asked before each attempt and right before each final dot.
	MayDeliver(q *queue.Office) bool
	// Reroute asks the routers again about recipients who were to go to a site. It is
	// false where not all of them go there now: then their job ends, and they are to
	// be routed anew.
	Reroute(ctx context.Context, q *queue.Office, m *state.Message, recipients []uint32, s *site.Site) (sorting.Group, bool)
	// PutOff is told of a recipient who waits for a host, by its name, or for a route; tried: an
	// attempt has shown it.
	PutOff(m *state.Message, n uint32, kind event.ErrorKind, host string, tried bool)
}

// Options say what workers work with; every field is needed.
type Options struct {
	Dispatcher Dispatcher
	// Process is this run of this node, as the queue claims for it.
	Process event.Process
	Queue   *queue.Queue
	// Window has the jobs.
	Window      *window.Window
	Suspensions *suspension.Watcher
	Failures    *failures.Table
	Meters      *meters.Meters
	// Recorders record outcomes while workers go on. Records ends when those that are
	// not on record by then must be given up.
	Recorders *crew.Crew
	Records   context.Context
	// Idle is how long an open connection waits for the next message, Messages the most
	// that one carries.
	Idle     time.Duration
	Messages int
	Now      func() time.Time
	Log      *slog.Logger
	Tracer   trace.Tracer
}

// Rules are what attempts go by.
type Rules struct {
	Router *route.Table
	// Outgoing is what is done to messages on their way out; nil: nothing.
	Outgoing *outgoing.Rules
	// Rules say what follows from verdicts.
	outcome.Rules
}

// Pool has the workers of a process. It is safe for concurrent use.
type Pool struct {
	o        Options
	rules    atomic.Pointer[Rules]
	mailings mailings
	lines    lines
	waiters  waiters
	stalls   stalls
	// work ends when what is in flight must be given up.
	work    context.Context
	giveUp  context.CancelFunc
	workers sync.WaitGroup
}

// New makes a pool without workers. It needs rules before there are any.
func New(o Options) *Pool {
	p := &Pool{o: o}
	p.work, p.giveUp = context.WithCancel(context.Background())
	return p
}

// SetRules exchanges the rules. What comes of an attempt that has begun is judged by
// the new ones.
func (p *Pool) SetRules(r Rules) { p.rules.Store(&r) }

// Share has attempts at a message use what was read of it, where it has very many
// recipients.
func (p *Pool) Share(m *state.Message) { p.mailings.keep(m) }

// Start makes use of a right to one more worker that the window gave.
func (p *Pool) Start(l *window.Lane) {
	p.workers.Go(func() {
		w := worker{Pool: p, lane: l, line: p.lines.join(l), unsettled: semaphore.NewWeighted(mostUnsettled)}
		w.run()
		for _, t := range p.lines.leave(l) {
			w.putBack(t)
		}
		l.Site.End()
		p.o.Window.Ended(l)
	})
}

// Drain waits until no worker is left; the window must be closed. When ctx ends before,
// connections are cut: attempts without a dot are returned, those whose dot awaits its
// answer are in doubt.
func (p *Pool) Drain(ctx context.Context) {
	stop := context.AfterFunc(ctx, p.giveUp)
	defer stop()
	p.workers.Wait()
}

// Close is Drain without an end, after which the pool is of no more use.
func (p *Pool) Close() {
	p.workers.Wait()
	p.giveUp()
}

// pause waits; false where what is in flight is given up.
func (p *Pool) pause(wait time.Duration) bool {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-p.work.Done():
		return false
	case <-timer.C:
		return true
	}
}

// LateLease is how long an office may be without the right to deliver until what waits
// is dropped: a lease may be late for a moment.
const LateLease = time.Second

// mayDeliverSoon reports whether an office may deliver. It waits for that, for LateLease
// at most.
func (p *Pool) mayDeliverSoon(q *queue.Office) bool {
	const glance = LateLease / 4
	for waited := time.Duration(0); !p.o.Dispatcher.MayDeliver(q); waited += glance {
		if waited >= LateLease || !p.pause(glance) {
			return false
		}
	}
	return true
}

// ourTime is a shard's time by our own clock; zero stays zero.
func (p *Pool) ourTime(q *queue.Office, t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return p.o.Now().Add(t.Sub(q.Now())) // keeps the monotonic reading
}
