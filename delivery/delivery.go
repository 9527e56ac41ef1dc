package delivery

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"golang.org/x/sync/semaphore"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/delegation"
	"quorumta/delivery/dsn"
	"quorumta/delivery/failures"
	"quorumta/delivery/limit"
	"quorumta/delivery/outcome"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/delivery/worker"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
	"quorumta/telemetry/mailflow"
)

// Options configures a Deliverer. A field has a default only if its comment says so.
type Options struct {
	// Process identifies this run of the node in claims.
	Process event.Process
	Queue   *queue.Queue
	// Domains lists the relay's own domains. A login name qualified with one of them equals the bare name.
	Domains []string
	// Accounts returns all known names of a login's account. It may be nil.
	Accounts func(login string) []string
	// Rules are the initial rules.
	Rules
	// LoopGuard tracks the addresses that the relay listens on. Run keeps it up to date. It is nil if the
	// router does not use it.
	LoopGuard *route.LoopGuard
	// Failures is the cluster-wide table of failing hosts. Run exchanges it with other nodes. If nil, a
	// node-local table is used.
	Failures *failures.Table
	// Flow receives the results from which alerts are derived. It may be nil.
	Flow *mailflow.Tracker
	// Peers lets other replicas deliver the mail that fails on this node, and the reverse. It may be nil.
	Peers Peers
	// Sites holds the EHLO name, TLS roots, timeouts and limits for destinations. Its clock defaults to Now.
	Sites  site.Options
	Limits Limits
	// ReserveWarmUp is passed to limit.WarmUpOptions. It is nil on a standalone node.
	ReserveWarmUp func(ctx context.Context, key string, maximum int) bool
	// Unsuppress removes an application's suppression of an address if a bounce of at most the given age caused
	// it. It may be nil.
	Unsuppress func(ctx context.Context, owner mail.Application, a mail.Address, age time.Duration) error
	// MayDeliver reports whether this node may deliver a shard's mail in a term: its store is healthy and its lease
	// is valid. It is called often and concurrently. If nil, delivery is always allowed.
	MayDeliver func(shard uint16, term uint64) bool
	// ConfigLoaded, unless it is nil, delays all delivery except DeliverFallback until it is closed.
	ConfigLoaded <-chan struct{}
	// MemoryPressure reports memory pressure, under which delivery opens fewer connections. It is called often and
	// concurrently, and may be nil.
	MemoryPressure func() bool
	// Now is the local clock and defaults to time.Now. The shard's clock decides what is due.
	Now func() time.Time
	// Log receives delivery outcomes. It defaults to slog.Default.
	Log *slog.Logger
	// Propagator writes the trace context for routers that pass it on; nil means W3C Trace Context.
	Propagator propagation.TextMapPropagator
	// Tracer and Meter default to no-op implementations.
	Tracer trace.Tracer
	Meter  metric.Meter
}

// Rules is the reloadable configuration: routing, message transformation, retry schedules and DSNs.
type Rules struct {
	Router *route.Table
	// Transports holds the configured transports by name.
	Transports map[string]site.Transport
	// TransportUsesVars reports whether a transport's expressions read policy variables set at reception. If nil, none do.
	TransportUsesVars func(transport string) bool
	// SiteLimits holds the operator's limits for destinations. It may be nil.
	SiteLimits limit.Rules
	// Profiles holds the provider profiles. If nil, the current table is kept, which is initially the built-in
	// one.
	Profiles *providers.Table
	// TLS looks up the TLS policies of recipient domains. If nil, no lookups are made.
	TLS      *tlspolicy.Checker
	Retry    *retry.Rules
	Warnings retry.Warnings
	DSN      *dsn.Builder
	// Freeze determines how messages frozen by the relay are thawed or expired.
	Freeze outcome.FreezeRules
	// OnResult and RepeatDelay are passed to outcome.Rules.
	OnResult    func(ctx context.Context, f *policy.Input, failed bool)
	RepeatDelay time.Duration
	// Outgoing transforms outbound messages. It may be nil.
	Outgoing *outgoing.Rules
}

// outcomes returns the subset of the rules that turns verdicts into events.
func (r *Rules) outcomes() outcome.Rules {
	return outcome.Rules{Retry: r.Retry, Warnings: r.Warnings, DSN: r.DSN, Freeze: r.Freeze, OnResult: r.OnResult, RepeatDelay: r.RepeatDelay}
}

// Limits caps the memory and concurrency of delivery. A zero field selects the default.
type Limits struct {
	// Jobs is the maximum number of jobs in memory (default 100,000). A job is the recipients of one message
	// at one destination. One destination may use a quarter of the window.
	Jobs int
	// Connections is the maximum number of connections to all destinations (default 500).
	Connections int
	// MessagesPerConnection is the maximum number of messages per connection (default 100).
	MessagesPerConnection int
	// RecipientsPerTransaction is the maximum number of recipients per transaction (default 100).
	RecipientsPerTransaction int
	// ConcurrentRoutings is the number of messages routed concurrently (default 1,024). A message with many recipients
	// counts as several, which limits memory. Because its DNS may be slow, one domain gets at most 1/16 of the
	// slots for new mail and 1/16 for older mail. Domains not known to be fast share 3/4 of the slots.
	ConcurrentRoutings int
	// IdleTimeout is how long an open connection waits for the next message (default 2 s).
	IdleTimeout time.Duration
	// MaxJobWait is how long a job waits for a failing destination before its recipients are deferred with the
	// destination's error (default 15 min). Until then it is retried within seconds or minutes, so that a
	// restart of the next hop does not cost a full retry interval. A retry rule with an early cutoff shortens it.
	MaxJobWait time.Duration
	// DrainTimeout is how long attempts in flight may continue during shutdown (default 30 s).
	DrainTimeout time.Duration
}

// withDefaults returns l with its zero fields set to the defaults.
func (l Limits) withDefaults() Limits {
	defaultCount := func(n *int, value int) {
		if *n == 0 {
			*n = value
		}
	}
	defaultCount(&l.Jobs, 100_000)
	defaultCount(&l.Connections, 500)
	defaultCount(&l.MessagesPerConnection, 100)
	defaultCount(&l.RecipientsPerTransaction, 100)
	defaultCount(&l.ConcurrentRoutings, 1024)
	defaultDuration := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	defaultDuration(&l.IdleTimeout, 2*time.Second)
	defaultDuration(&l.MaxJobWait, 15*time.Minute)
	defaultDuration(&l.DrainTimeout, 30*time.Second)
	return l
}

// withDefaults returns o with its unset fields set to the defaults.
func (o Options) withDefaults() Options {
	o.Limits = o.Limits.withDefaults()
	if o.MayDeliver == nil {
		o.MayDeliver = func(uint16, uint64) bool { return true }
	}
	if o.MemoryPressure == nil {
		o.MemoryPressure = func() bool { return false }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Failures == nil {
		o.Failures = failures.New(failures.Options{Now: o.Queue.Now})
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Tracer == nil {
		o.Tracer = tracenoop.NewTracerProvider().Tracer("")
	}
	if o.Meter == nil {
		o.Meter = noop.NewMeterProvider().Meter("")
	}
	if o.Sites.Now == nil {
		o.Sites.Now = o.Now
	}
	return o
}

// Deliverer delivers the mail of the shards that this node leads.
type Deliverer struct {
	o           Options
	rules       atomic.Pointer[Rules]
	sites       *site.Set
	failures    knownFailures
	activeQueue *activequeue.Queue
	meters      *worker.Meters
	leaders     leaderSet
	suspensions *suspension.Watcher
	routingLimits
	// causes finds, in the records of sites, the failures for which this node asks helpers.
	causes *delegation.Table
	// delegationServer runs the tasks of other leaders, and helpedShards holds the time.Time of each shard's last one.
	delegationServer *delegation.Server
	helpedShards     sync.Map
	// fallbackRuns admits the calls of DeliverFallback.
	fallbackRuns *semaphore.Weighted
	// tracedWaits holds the suspensions and missing keys that traced messages are waiting for.
	tracedWaits worker.PendingWaits
	// merging holds the mergeKey of each merge of DSNs that is in progress.
	merging sync.Map
	// lastTried is the last message for which isBeingTried has read that it is.
	lastTried atomic.Pointer[triedMessage]
	// refilling is set while a refill is running.
	refilling atomic.Bool
	// These caches serve the status and the metrics.
	mxHops                 mxHopCache
	overdueSuspensionCache overdueSuspensionSet

	// workers runs delivery attempts. recorders runs the tasks that route messages and record outcomes.
	workers   *worker.Pool
	recorders goroutine.Pool
	// recordCtx is canceled by cancelRecords when shutdown stops waiting for outcomes to be committed.
	recordCtx     context.Context
	cancelRecords context.CancelFunc
}

// New returns a Deliverer. Delivery starts with Run.
func New(o Options) (*Deliverer, error) {
	// Times that are stored or shared follow the cluster's clock. Pacing needs the monotonic one.
	wallClock := o.Queue.Now
	if o.Now != nil {
		wallClock = o.Now
	}
	o = o.withDefaults()
	o.Sites.WarmUp = limit.NewWarmUpTracker(limit.WarmUpOptions{Node: o.Process.Node, Entries: o.Queue, Reserve: o.ReserveWarmUp, Now: wallClock, Log: o.Log})
	d := &Deliverer{
		o:     o,
		sites: site.New(o.Sites),
		activeQueue: activequeue.New(activequeue.Limits{
			Jobs: o.Limits.Jobs, Connections: o.Limits.Connections, MemoryPressure: o.MemoryPressure,
		}, o.Now),
		routingSlots:  semaphore.NewWeighted(int64(o.Limits.ConcurrentRoutings)),
		domainLimiter: newKeyedLimiter(max(1, o.Limits.ConcurrentRoutings/16), max(1, o.Limits.ConcurrentRoutings*3/4)),
	}
	d.fallbackRuns = semaphore.NewWeighted(maxFallbackRuns)
	d.stopFallback()
	delegationOptions := d.setUpDelegation()
	if err := worker.ObserveNodeFaults(o.Meter, o.Process.Node, d.nodeFaults); err != nil {
		return nil, err
	}
	var err error
	d.meters, err = worker.NewMeters(o.Meter, outcome.VerdictNames())
	d.failures.Table = o.Failures
	d.failures.recovered.nonEmpty = make(chan struct{}, 1)
	d.failures.waiting = NewProbeScheduler()
	d.sites.Watch(d.watchHop)
	d.failures.OnRecovery(d.onHostsRecovered)
	d.failures.OnRetry(d.retryLocally)
	d.failures.OnAccept(d.retrySampleAtHost)
	d.recordCtx, d.cancelRecords = context.WithCancel(context.Background())
	err = errors.Join(err, worker.ObserveLoad(o.Meter, d.currentLoad),
		worker.ObserveFailing(o.Meter, d.failingSites), worker.ObserveRefusing(o.Meter, d.refusingSites))
	if err != nil {
		return nil, err
	}
	d.suspensions = suspension.NewWatcher(suspension.Options{
		Node: o.Process.Node, Entries: o.Queue, Domains: o.Domains, Accounts: o.Accounts,
		NormalHops: d.normalHops, OperatorChanged: o.Queue.Entries().OperatorChanged,
		OnChange: func() {
			d.sites.SetThrottling(d.suspensions.Throttling)
			d.activeQueue.Unpark()
			d.workers.RetryResumed()
		},
		Spawn: func(f func(context.Context)) { d.recorders.Go(func() { f(d.recordCtx) }) },
		Now:   wallClock, Log: o.Log, ThrottleCounter: d.meters.Throttles,
	})
	d.workers = worker.New(worker.Options{
		Dispatcher: d, Process: o.Process, Queue: o.Queue, ActiveQueue: d.activeQueue,
		Suspensions: d.suspensions, Failures: o.Failures, Meters: d.meters, Flow: o.Flow,
		Recorders: &d.recorders, RecordCtx: d.recordCtx,
		IdleTimeout: o.Limits.IdleTimeout, MessagesPerConnection: o.Limits.MessagesPerConnection,
		Now: o.Now, Log: o.Log, Tracer: o.Tracer, Propagator: o.Propagator, Delegation: delegationOptions,
	})
	d.SetRules(o.Rules)
	o.Queue.SetDispatcher(d)
	d.o.Rules = Rules{} // do not keep the initial rules alive after a reload; they may be large
	return d, worker.ObserveOverdueSuspensions(o.Meter, d.overdueSuspensions)
}

// routingLimits limits how many messages are routed at once: in total, per domain, and for all domains whose
// DNS may be slow.
type routingLimits struct {
	routingSlots  *semaphore.Weighted
	domainLimiter *keyedLimiter
}

// Sites returns the known destinations in no particular order, the number of waiting jobs by destination key,
// and the suspension watcher.
func (d *Deliverer) Sites() ([]*site.Site, map[string]int, *suspension.Watcher) {
	return d.sites.All(), d.activeQueue.WaitingBySite(), d.suspensions
}

// ProviderProfiles returns the current provider profiles.
func (d *Deliverer) ProviderProfiles() *providers.Table { return d.sites.ProviderProfiles() }

// WarmUps returns the progress of each IP address being warmed up, per provider.
func (d *Deliverer) WarmUps() []limit.WarmUpStatus { return d.o.Sites.WarmUp.Status() }

// SetRules replaces the rules. An attempt in progress keeps its route, but its outcome is evaluated under the
// new rules.
func (d *Deliverer) SetRules(r Rules) {
	d.sites.SetTransports(r.Transports) // must exist before a router refers to them
	d.sites.SetRules(r.SiteLimits)
	if r.Profiles != nil {
		d.sites.SetProviderProfiles(r.Profiles)
	}
	if old := d.rules.Swap(&r); old != nil && !r.Router.SameNextHops(old.Router) {
		d.sites.MarkFailuresSuperseded()
		d.mxHops.reset()
	}
	for _, c := range d.causes.All() {
		c.Resume()
	}
	d.workers.SetRules(worker.Rules{Router: r.Router, Outgoing: r.Outgoing, Profiles: r.Profiles, Rules: r.outcomes()})
	d.meters.InitTransports(slices.Collect(maps.Keys(r.Transports))...)
	d.failures.SetTTL(r.Retry.Options().FailureTTL)
	d.retryAfterReload()
}

// recordTimeout is how long shutdown waits for outcomes to be committed.
const recordTimeout = 10 * time.Second

// Run delivers mail until ctx is canceled, then drains for at most Limits.DrainTimeout. All of its goroutines have
// exited when it returns. The queue must keep running until then so that outcomes can be committed. Run must
// be called only once.
func (d *Deliverer) Run(ctx context.Context) error {
	var background sync.WaitGroup
	backgroundCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	background.Go(func() { d.dispatch(backgroundCtx) })
	if d.o.LoopGuard != nil {
		background.Go(func() { d.o.LoopGuard.Run(backgroundCtx) })
	}
	background.Go(func() { d.failures.Run(backgroundCtx) })
	background.Go(func() { d.flushRecovered(backgroundCtx) })
	background.Go(func() { d.probeCauses(backgroundCtx) })
	d.startFallback(ctx)
	background.Go(func() { d.suspensions.Run(backgroundCtx) })
	background.Go(func() { d.o.Sites.WarmUp.Run(backgroundCtx) })
	d.delegationServer.Open()
	err := d.o.Queue.RunLeaders(ctx, d.serveShard)

	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.o.Limits.DrainTimeout)
	defer cancel()
	d.Drain(drain)
	stop()
	background.Wait()
	drainTimer := time.AfterFunc(recordTimeout, d.cancelRecords)
	d.delegationServer.Wait()
	d.stopFallback()
	d.recorders.Wait()
	d.workers.Close() // the last routing task may have started a worker, which exits at once
	drainTimer.Stop()
	d.cancelRecords()
	return err
}

// Drain stops claiming recipients and waits for attempts in flight. If ctx is canceled first, connections are
// closed: attempts that have not sent the final dot are returned to the queue, and those awaiting the reply to
// it are marked in doubt. Delivery cannot be restarted.
func (d *Deliverer) Drain(ctx context.Context) {
	d.delegationServer.Drain()
	d.activeQueue.Close()
	d.workers.Drain(ctx)
}
