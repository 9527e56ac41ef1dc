package worker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/telemetry/mailflow"
)

// Dispatcher is the source of the jobs that workers run. Workers call it concurrently.
type Dispatcher interface {
	// ActiveLeader returns the shard's active leader, or nil if that leadership has ended.
	ActiveLeader(leadership activequeue.Leadership) *leader.Leader
	// MayDeliver reports whether the leader's store is healthy and its lease is valid. It is called before
	// each attempt and right before each final dot.
	MayDeliver(q *leader.Leader) bool
	// Reroute routes the recipients again. It returns false unless all of them still go to s; the job then
	// ends and they are routed from scratch.
	Reroute(ctx context.Context, q *leader.Leader, m *state.Message, recipients []uint32, s *site.Site) (recipient.Group, bool)
	// OnDeferred reports that a recipient was deferred, and at which host. tried is set if the deferral resulted
	// from an attempt.
	OnDeferred(m *state.Message, n uint32, kind event.ErrorKind, host string, tried bool)
}

// Options configures a Pool. All fields except Flow, Propagator and Delegation are required.
type Options struct {
	Dispatcher Dispatcher
	// Process identifies this run of the node in claims.
	Process event.Process
	Queue   *queue.Queue
	// ActiveQueue is the active queue that supplies the jobs.
	ActiveQueue *activequeue.Queue
	Suspensions *suspension.Watcher
	Failures    *failures.Table
	Meters      *Meters
	Flow        *mailflow.Tracker
	// Recorders commits outcomes in the background. RecordCtx is canceled when uncommitted outcomes must be
	// abandoned.
	Recorders *goroutine.Pool
	RecordCtx context.Context
	// IdleTimeout is how long an open connection waits for the next message. MessagesPerConnection is the maximum number of
	// messages per connection.
	IdleTimeout           time.Duration
	MessagesPerConnection int
	Now                   func() time.Time
	Log                   *slog.Logger
	Tracer                trace.Tracer
	// Propagator writes the trace context for the next hop; nil means W3C Trace Context.
	Propagator propagation.TextMapPropagator
	Delegation DelegationOptions
}

// Rules is the reloadable configuration for attempts.
type Rules struct {
	Router *route.Table
	// Outgoing transforms outbound messages. It may be nil.
	Outgoing *outgoing.Rules
	// Profiles classifies the stored replies of earlier attempts. It may be nil.
	Profiles *providers.Table
	// Rules turns verdicts into events.
	outcome.Rules
}

// Pool manages the delivery workers of a process. It is safe for concurrent use.
type Pool struct {
	o             Options
	rules         atomic.Pointer[Rules]
	largeMessages largeMessageCache
	prefetches    prefetchQueues
	waiters       waiters
	stalls        stalls
	suspects      isolation
	// delegationQueues supplies the stand-in destinations of the queues that delegate.
	delegationQueues *site.Set
	// workCtx is canceled by abort to abort the attempts in flight.
	workCtx context.Context
	abort   context.CancelFunc
	workers sync.WaitGroup
	// yielding counts the workers that are pausing in favor of inbound mail.
	yielding atomic.Int32
}

// New returns a pool without workers. Call SetRules before starting any.
func New(o Options) *Pool {
	if o.Delegation.Causes == nil {
		o.Delegation.Causes = site.New(site.Options{Now: o.Now}).Delegations()
	}
	p := &Pool{o: o}
	p.delegationQueues = site.New(site.Options{InitialConcurrency: delegatorsPerCause, Concurrency: delegatorsPerCause, Now: o.Now})
	p.workCtx, p.abort = context.WithCancel(context.Background())
	return p
}

// SetRules replaces the rules. The outcome of an attempt in progress is evaluated under the new rules.
func (p *Pool) SetRules(r Rules) { p.rules.Store(&r) }

// CacheMessage caches m for later attempts if it has very many recipients.
func (p *Pool) CacheMessage(m *state.Message) { p.largeMessages.store(m) }

// ReadMessage returns a message for work on some of its recipients, using that cache. It must not be modified. On a helper,
// the Phase, Attempt and Due of the recipients may be stale.
func (p *Pool) ReadMessage(q *leader.Leader, id mail.MessageID, recipients []uint32) (*state.Message, bool) {
	if q.IsReadOnly() {
		return p.largeMessages.readDelegated(q, id, recipients)
	}
	return p.largeMessages.read(q, id, recipients)
}

// Start starts a worker for the destination queue, using a slot that the window has already granted.
func (p *Pool) Start(dq *activequeue.DestinationQueue) {
	p.workers.Go(func() {
		w := worker{Pool: p, destQueue: dq, prefetch: p.prefetches.join(dq), unrecorded: semaphore.NewWeighted(maxUnrecorded)}
		w.run()
		for _, t := range p.prefetches.leave(dq) {
			w.requeue(t)
		}
		dq.Site.ReleaseSlot()
		p.o.ActiveQueue.ReleaseWorker(dq)
	})
}

// Drain waits for all workers to exit. The window must be closed first. If ctx is canceled, connections are
// closed: attempts that have not sent the final dot are returned, and those awaiting the reply to it are
// marked in doubt.
func (p *Pool) Drain(ctx context.Context) {
	stop := context.AfterFunc(ctx, p.abort)
	defer stop()
	p.workers.Wait()
}

// Close waits for all workers without a deadline. The pool cannot be used afterward.
func (p *Pool) Close() {
	p.workers.Wait()
	p.abort()
}

// pause sleeps for wait. It returns false if the pool aborts its work first.
func (p *Pool) pause(wait time.Duration) bool {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-p.workCtx.Done():
		return false
	case <-timer.C:
		return true
	}
}

// MaxLeaseWait is how long a leader may be unable to deliver before its waiting jobs are dropped. It tolerates a
// lease renewal that is briefly late.
const MaxLeaseWait = time.Second

// awaitMayDeliver waits up to MaxLeaseWait for the leader to be allowed to deliver, and reports whether it is.
func (p *Pool) awaitMayDeliver(q *leader.Leader) bool {
	const pollInterval = MaxLeaseWait / 4
	for waited := time.Duration(0); !p.o.Dispatcher.MayDeliver(q); waited += pollInterval {
		if waited >= MaxLeaseWait || !p.pause(pollInterval) {
			return false
		}
	}
	return true
}

// toLocalTime converts a time on the shard's clock to the local clock. The zero time is unchanged.
func (p *Pool) toLocalTime(q *leader.Leader, t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return p.o.Now().Add(t.Sub(q.Now())) // keeps the monotonic reading
}
