package counters

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

// RPC methods.
const (
	methodCount rpc.Method[[]op, []opResult]          = "counters.count"
	methodSync  rpc.Method[syncRequest, syncResponse] = "counters.hand"
	methodList  rpc.Method[listQuery, []Item]         = "counters.list"
)

// Count is the result of counting under a key.
type Count struct {
	// Used is the total within the window, including what was just added.
	Used int64
	// Exceeded is set if the limit would have been exceeded. Nothing was added in that case.
	Exceeded bool
	// RetryAt is when the amount will fit within the limit. It is zero if OverLimit is false or the amount can never
	// fit.
	RetryAt time.Time
}

// Options configures a node's counters. A zero value selects a default only where documented.
type Options struct {
	// Node is this node's name. Boot distinguishes this run from others; 0 means a random ID.
	Node string
	Boot uint64
	// Members returns all nodes of the cluster, and is called a few times a second. Nil means only this node.
	Members func() []Member
	// Call runs one of the methods in Handlers on another node. It is required with Members.
	Call func(ctx context.Context, node, method string, request []byte) ([]byte, error)
	// Now returns the time on which all nodes agree; nil means time.Now.
	Now func() time.Time
	// MemoryBytes is the approximate limit for the records, in bytes; 0 means 64 MiB.
	MemoryBytes int
	// Log receives messages about unresponsive members; nil means slog.Default.
	Log *slog.Logger
	// Meter is optional.
	Meter metric.Meter
}

// Counters is one node's access to the cluster-wide counters. It is safe for concurrent use. Counting never
// blocks for long, because the node counts locally while others are unresponsive, and it fails only if ctx is
// done.
type Counters struct {
	o          Options
	call       rpc.Transport
	buckets    [numBuckets]*bucket
	credits    credits
	membership atomic.Pointer[membership]

	mu             sync.Mutex // guards the rest
	backoffs       map[string]backoff
	opBatchers     map[string]*batcher[op, opResult]
	updateBatchers map[string]*batcher[recordUpdate, struct{}]
}

// New returns empty counters.
func New(o Options) (*Counters, error) {
	if o.Boot == 0 {
		o.Boot = rand.Uint64()
	}
	if o.Members == nil {
		o.Members = func() []Member { return []Member{{Name: o.Node, Boot: o.Boot, Alive: true}} }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.MemoryBytes == 0 {
		o.MemoryBytes = 64 << 20
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Meter == nil {
		o.Meter = noop.Meter{}
	}
	c := &Counters{
		o: o, call: o.Call, credits: credits{keys: map[Key]*credit{}},
		backoffs: map[string]backoff{}, opBatchers: map[string]*batcher[op, opResult]{}, updateBatchers: map[string]*batcher[recordUpdate, struct{}]{},
	}
	for i := range c.buckets {
		c.buckets[i] = newBucket()
	}
	c.refreshMembership()
	return c, c.registerMetrics()
}

// Handlers returns the RPC handlers that must be registered for other nodes, by method name.
func (c *Counters) Handlers() map[string]func(ctx context.Context, from string, request []byte) ([]byte, error) {
	handlers := rpc.Handlers{}
	methodCount.Handle(handlers, func(ctx context.Context, ops []op) ([]opResult, error) { return c.executeLocally(ctx, ops), nil })
	methodSync.Handle(handlers, c.serveSync)
	methodList.Handle(handlers, c.listLocal)
	return handlers
}

// maintenanceInterval is the interval of the background tasks.
const maintenanceInterval = 250 * time.Millisecond

// Run replicates buckets, reports local counts and expires records until ctx is done. It always returns nil.
func (c *Counters) Run(ctx context.Context) error {
	var running sync.WaitGroup
	running.Go(func() { runPeriodically(ctx, c.syncBuckets) })
	next := 0
	runPeriodically(ctx, func(ctx context.Context) {
		c.refreshMembership()
		c.flushCredits(ctx, false)
		// Each round expires the records of the next 8 buckets.
		for _, b := range c.buckets[next : next+8] {
			b.mu.Lock()
			b.expireLocked(c.o.Now().UnixMilli())
			b.mu.Unlock()
		}
		next = (next + 8) % numBuckets
	})
	running.Wait()
	flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), opTimeout)
	defer cancel()
	c.flushCredits(flushCtx, true)
	return nil
}

// runPeriodically calls f every maintenanceInterval until ctx is done.
func runPeriodically(ctx context.Context, f func(context.Context)) {
	for ctx.Err() == nil {
		f(ctx)
		timeutil.Sleep(ctx, timeutil.UntilAlignedTick(maintenanceInterval))
	}
}

// flushCredits reports the amounts counted locally to their owners: those of expired credits, or all of them.
func (c *Counters) flushCredits(ctx context.Context, all bool) {
	var queries sync.WaitGroup
	for _, o := range c.credits.takeExpired(all) {
		queries.Go(func() { _, _ = c.callOwner(ctx, o) })
	}
	queries.Wait()
}

// Add counts n under a key, unless the total within the window per would then exceed limit. A negative limit
// means no limit, and a negative n refunds an earlier count. If n is 0, it only reports whether one more would
// fit.
func (c *Counters) Add(ctx context.Context, k Key, n int64, window time.Duration, limit int64) (Count, error) {
	o := op{Key: k, Kind: opCount, Amount: n, WindowMillis: window.Milliseconds(), Limit: limit}
	if used, ok := c.credits.take(&o); ok {
		return Count{Used: used}, nil
	}
	a, err := c.callOwner(ctx, o)
	if err != nil {
		return Count{}, err
	}
	c.credits.grant(&o, &a)
	count := Count{Used: a.Used, Exceeded: a.OverLimit}
	if a.FitsAt != 0 {
		count.RetryAt = time.UnixMilli(a.FitsAt)
	}
	return count, nil
}

// Get returns the total under a key within the window per, without changing it.
func (c *Counters) Get(ctx context.Context, k Key, window time.Duration) (int64, error) {
	a, err := c.callOwner(ctx, op{Key: k, Kind: opCount, WindowMillis: window.Milliseconds(), Limit: -1})
	return a.Used, err
}

// Seen records that a key was seen, and retains it for at least retention from now. It returns when the key was
// first seen, and whether it was already known.
func (c *Counters) Seen(ctx context.Context, k Key, retention time.Duration) (first time.Time, known bool, err error) {
	a, err := c.callOwner(ctx, op{Key: k, Kind: opSeen, RetentionMillis: retention.Milliseconds()})
	return time.UnixMilli(a.FirstSeen), a.Known, err
}

// Reset clears a key. It returns an error unless the key's owner has confirmed that. The other members then clear
// the key without it, and it may go on using the old count.
func (c *Counters) Reset(ctx context.Context, k Key) error {
	owner := c.ownerAmongAll(k)
	_, by, err := c.execute(ctx, op{Key: k, Kind: opReset})
	if err == nil && by != owner {
		err = fmt.Errorf("member %s, which owns the counter %s of %s, did not respond", owner, k.Set, k.Name)
	}
	return err
}

// ownerAmongAll returns the member that owns a key while all members are usable.
func (c *Counters) ownerAmongAll(k Key) string {
	owner := c.o.Node
	bucket := int(bucketOf(k))
	for _, m := range c.o.Members() {
		if rendezvousHash(m.Name, bucket) < rendezvousHash(owner, bucket) {
			owner = m.Name
		}
	}
	return owner
}

// callOwner is execute for callers that accept the response of any member.
func (c *Counters) callOwner(ctx context.Context, o op) (opResult, error) {
	a, _, err := c.execute(ctx, o)
	return a, err
}

// execute executes an operation at the key's owner, and returns the member that did. An unresponsive owner is
// skipped, and after two failures the operation is executed locally.
func (c *Counters) execute(ctx context.Context, o op) (result opResult, executedBy string, err error) {
	for range 2 {
		owner := c.membership.Load().order[bucketOf(o.Key)][0].Name
		if owner == c.o.Node || ctx.Err() != nil {
			break
		}
		responses, err := c.opBatcher(owner).request(ctx, []op{o})
		if err == nil {
			return responses[0], owner, nil
		}
		c.backOffMember(owner, err)
	}
	return c.executeLocally(ctx, []op{o})[0], c.o.Node, ctx.Err()
}

var errShortResponse = errors.New("cannot read another node's rate limit counters: its response is incomplete")

// opBatcher returns the batcher for operations sent to an owner.
func (c *Counters) opBatcher(node string) *batcher[op, opResult] {
	return batcherFor(c, c.opBatchers, node, func(ctx context.Context, ops []op) (responses []opResult, err error) {
		ctx, cancel := context.WithTimeout(ctx, opTimeout)
		defer cancel()
		responses, err = methodCount.Call(ctx, c.call, node, ops)
		if err == nil && len(responses) != len(ops) {
			err = errShortResponse
		}
		return responses, err
	})
}

// updateBatcher returns the batcher for record updates sent to a replication partner.
func (c *Counters) updateBatcher(node string) *batcher[recordUpdate, struct{}] {
	return batcherFor(c, c.updateBatchers, node, func(ctx context.Context, updates []recordUpdate) ([]struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, updateTimeout)
		defer cancel()
		return make([]struct{}, len(updates)), c.sendSync(ctx, node, syncRequest{Records: updates})
	})
}

// batcherFor returns the node's batcher from batchers, creating it with call if necessary.
func batcherFor[Q, A any](c *Counters, batchers map[string]*batcher[Q, A], node string, call func(context.Context, []Q) ([]A, error)) *batcher[Q, A] {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := batchers[node]
	if l == nil {
		l = &batcher[Q, A]{call: call}
		batchers[node] = l
	}
	return l
}
