package stats

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"quorumta/internal/goroutine"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
	"quorumta/queue/state"
)

// Options configures a Collector. All fields but Node and Leaders are required, and the functions must be safe for concurrent use.
type Options struct {
	// Dir is a directory for the Collector's exclusive use. Process uniquely identifies this run of the node.
	Dir     string
	Process uint64
	// Shards lists the shards with a local replica. View calls f with the state of one of them.
	Shards func() []uint16
	View   func(shard uint16, f func(state.Reader)) error
	// Leaders returns the leader of each shard, as far as this node knows it. Node is this node's name in it.
	Node    string
	Leaders func() map[uint16]Leader
	// Peers lists the other live members, and Call sends an RPC to one.
	Peers func() []string
	Call  rpc.CallFunc
	Now   func() time.Time
	Log   *slog.Logger
}

const (
	// countInterval is how often applied records are counted, and saveInterval how often files are written.
	countInterval = 500 * time.Millisecond
	saveInterval  = 30 * time.Second
	// maxPendingRecords limits the records waiting to be counted. Further records are dropped here and counted by
	// other replicas.
	maxPendingRecords = 128 << 10
)

// Collector maintains one node's copy of the cluster's statistics. Its methods are safe for concurrent use.
type Collector struct {
	o     Options
	store *store
	live  *liveCounter
	// startedAt is when the counts per second begin, which do not survive a restart.
	startedAt time.Time
	// loaded is closed once the files have been loaded.
	loaded chan struct{}

	// mu guards applied and waiting. Hold it only briefly, because applying mail blocks on it.
	mu           sync.Mutex
	applied      map[uint16][]entry
	pendingCount int

	rejectionsMu sync.Mutex        // guards refused
	rejections   map[int64]*bucket // by minute

	counterMu sync.Mutex // guards counter
	counter   counter
	sumMu     sync.Mutex // held while hours are summed

	applications applicationCounters
}

// New returns a Collector. Its files are not loaded until Run.
func New(o Options) *Collector {
	s := newStore(o.Dir)
	c := &Collector{
		o: o, store: s, live: newLiveCounter(), startedAt: o.Now(), counter: counter{store: s},
		loaded: make(chan struct{}), applied: map[uint16][]entry{}, rejections: map[int64]*bucket{},
	}
	c.counter.applications = &c.applications
	c.counter.ledTerms = map[uint16]uint64{}
	return c
}

// OnApplied queues the records and changes of an applied log entry for counting. They are read later, and are not
// modified.
func (c *Collector) OnApplied(shard uint16, index uint64, records []state.Record, changes []state.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pendingCount < maxPendingRecords {
		c.pendingCount += len(records)
		c.applied[shard] = append(c.applied[shard], entry{index, records, changes})
	}
}

// CountRejection counts one rejection, for all mail and under each nonempty name.
func (c *Collector) CountRejection(names ...Name) {
	now := c.o.Now()
	minute := minuteOf(now)
	c.live.countRejection(c.o.Process, now.Unix())
	c.rejectionsMu.Lock()
	defer c.rejectionsMu.Unlock()
	s := c.rejections[minute]
	if s == nil {
		s = new(bucket)
		c.rejections[minute] = s
	}
	s.weight++
	s.row(Name{})[Rejected]++
	for _, n := range names {
		if n.Text != "" {
			s.row(n)[Rejected]++
		}
	}
}

// Run counts, samples, saves and copies statistics until ctx is done. It always returns nil: if the files are
// unusable, it continues in memory.
func (c *Collector) Run(ctx context.Context) error {
	err := c.store.load()
	close(c.loaded)
	if err != nil {
		c.o.Log.Warn("failed to read chart statistics; copying them from other nodes", "error", err)
	}
	var workers sync.WaitGroup
	for name, f := range map[string]func(context.Context){"sampling": c.sampleLoop, "copying": c.copyLoop, "saving": c.saveLoop, "counting": c.countLoop} {
		workers.Go(func() {
			for goroutine.CatchPanic(c.o.Log, name+" chart statistics", func() { f(ctx) }) != nil && timeutil.Sleep(ctx, time.Minute) {
			}
		})
	}
	workers.Wait()
	if err := c.save(); err != nil {
		c.o.Log.Warn("failed to save the latest chart statistics", "error", err)
	}
	return nil
}

// countLoop counts the queued records and the changes of leader every countInterval until ctx is done.
func (c *Collector) countLoop(ctx context.Context) {
	for timeutil.Sleep(ctx, timeutil.UntilAlignedTick(countInterval)) {
		c.countPending(false)
		if c.o.Leaders != nil {
			c.live.observeLeaders(c.o.Leaders(), c.o.Now().Unix())
		}
	}
}

// countPending counts the records queued by OnApplied. With flush, it also saves all counts to the store.
func (c *Collector) countPending(flush bool) {
	c.counterMu.Lock()
	defer c.counterMu.Unlock()
	at := c.o.Now()
	now := minuteOf(at)
	c.mu.Lock()
	applied := c.applied
	c.applied = map[uint16][]entry{}
	c.pendingCount = 0
	c.mu.Unlock()
	c.updateLedTerms()
	for shard, entries := range applied {
		c.live.count(shard, entries, at.Unix())
		c.counter.count(shard, entries, hourOf(now)-minuteBucketRetentionMinutes, func(f func(state.Reader)) error { return c.o.View(shard, f) })
	}
	if flush {
		c.live.expire(at.Unix())
		c.counter.flush(now)
		c.flushRejections(now)
	}
}

// updateLedTerms notes the terms in which this node leads, if any application has metrics. The caller holds counterMu.
func (c *Collector) updateLedTerms() {
	if c.o.Leaders == nil || c.applications.isEmpty() {
		return
	}
	for shard, leader := range c.o.Leaders() {
		if leader.Node == c.o.Node {
			c.counter.ledTerms[shard] = leader.Term
		}
	}
}

// SaveRejections writes the rejection counts to disk immediately. No other node observes these rejections, and
// after a crash the counts should match the rejection log.
func (c *Collector) SaveRejections() {
	select {
	case <-c.loaded:
		c.flushRejections(minuteOf(c.o.Now()))
		_ = c.store.save(func(bucketID) bool { return false }, sourceRejected) // Run logs disk errors
	default:
	}
}

// flushRejections saves the rejection buckets to the store, and drops those before the previous minute from
// c.refused.
func (c *Collector) flushRejections(now int64) {
	c.rejectionsMu.Lock()
	defer c.rejectionsMu.Unlock()
	for minute, s := range c.rejections {
		id := makeID(sourceRejected+strconv.FormatUint(c.o.Process, 10), minute)
		if weight, _ := c.store.weight(id); s.weight > weight {
			c.store.put(id, encodedBucket{s.weight, s.encode(maxNamesPerMinute)})
		}
		if minute < now-1 {
			delete(c.rejections, minute)
		}
	}
}

// saveLoop calls save every saveInterval until ctx is done. It logs only the first of consecutive failures.
func (c *Collector) saveLoop(ctx context.Context) {
	for failing := false; timeutil.Sleep(ctx, saveInterval); {
		err := c.save()
		if err != nil && !failing {
			c.o.Log.Warn("failed to save chart statistics; they remain in memory and on other nodes", "error", err)
		}
		failing = err != nil
	}
}

// save sums the completed hours, then writes the changed buckets to disk and deletes the expired ones.
func (c *Collector) save() error {
	now := c.o.Now()
	c.countPending(true)
	c.sumHours(hourOf(minuteOf(now)))
	return c.store.save(func(id bucketID) bool { return id.expired(now) }, "")
}
