// Package disk notices a disk that hangs (PROTOCOL 30): while a write waits for more than a second
// the node takes mail for the other leaders only, and it gives up when that lasts.
package disk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

const (
	interval = 100 * time.Millisecond
	// How long a write may hang before the node gives up: a leader's work waits
	// for it, a follower's does not.
	leaderPatience   = 10 * time.Second
	followerPatience = 30 * time.Second
)

// Options say what is watched; every field is needed.
type Options struct {
	// Ages are how long the oldest write of each group has been waiting.
	Ages func() []Age
	// Slow is from what age on the disk is slow.
	Slow time.Duration
	// Excused reports that writes wait for room, or that a majority of the members has
	// slow disks, as in a storage fail-over. Such time does not count towards giving up.
	Excused func() bool
	// Fail is called when the node gives up.
	Fail func(error)
	// Free is the free space of the disk, bytes.
	Free func() uint64
	// Floor is how much must be free for new mail, bytes; 0: there is no floor.
	Floor uint64
	// Others are how long syncs take at the other members, of those that can tell.
	Others func() []time.Duration
	Dir    string
	Log    *slog.Logger
	Meter  metric.Meter
}

// Age is how long the oldest write of a group has been waiting.
type Age struct {
	Age   time.Duration
	Leads bool // the node leads the group, or did when the write began
}

// Watch looks at a disk. Its methods are safe for concurrent use.
type Watch struct {
	o Options
	meters
	pace    pace
	slow    atomic.Bool
	slower  atomic.Bool
	low     atomic.Bool // what was last told of the free space
	space   atomic.Pointer[space]
	excused time.Time // when a slow disk was last excused; of Run alone
}

// meters are the instruments. slow, slower and lack are 1 while it is so.
type meters struct {
	slow, slower, lack metric.Int64Gauge
	syncs              metric.Float64Histogram
}

func newMeters(m metric.Meter) (x meters, err error) {
	var errs [4]error
	x.slow, errs[0] = m.Int64Gauge("quorumta_raft_slow_disk",
		metric.WithDescription("1 while a disk write has been pending for more than a second"))
	x.slower, errs[1] = m.Int64Gauge("quorumta_raft_slower_disk",
		metric.WithDescription("1 while this node's fsync latency is much higher than that of the other nodes. The node then gives up shard leadership"))
	x.lack, errs[2] = m.Int64Gauge("quorumta_raft_low_disk",
		metric.WithDescription("1 while free disk space is below keep.free_disk. The node then gives up shard leadership. Shards accept mail while a majority of their replicas have enough space"))
	x.syncs, errs[3] = m.Float64Histogram("quorumta_raft_disk_sync_seconds", metric.WithUnit("s"),
		metric.WithDescription("Histogram: fsync latency of the Raft log on this node"),
		metric.WithExplicitBucketBoundaries(.0001, .0002, .0005, .001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10))
	if err := errors.Join(errs[:]...); err != nil {
		return x, fmt.Errorf("make metrics: %w", err)
	}
	return x, nil
}

// space is what was free at a time.
type space struct {
	at    time.Time
	bytes uint64
}

// New makes a watch.
func New(o Options) (*Watch, error) {
	x, err := newMeters(o.Meter)
	if err != nil {
		return nil, err
	}
	x.lack.Record(context.Background(), 0) // an alarm needs to see it begin
	return &Watch{o: o, meters: x}, nil
}

// Synced notes how long a sync of the log has taken.
func (w *Watch) Synced(took time.Duration) {
	w.pace.note(took)
	w.syncs.Record(context.Background(), took.Seconds())
}

// Sync is how long syncs take, the median of the last ones; 0 while there were too few.
func (w *Watch) Sync() time.Duration { return w.pace.median() }

// Slower reports whether syncs take much longer here than at the other members.
func (w *Watch) Slower() bool { return w.slower.Load() }

// Slow reports whether a write has been waiting for too long.
func (w *Watch) Slow() bool { return w.slow.Load() }

// Free is the free space of the disk, bytes, as it was at most a tenth of a
// second ago: it is asked for with every message.
func (w *Watch) Free() uint64 {
	s := w.space.Load()
	if s == nil || time.Since(s.at) > interval {
		s = &space{at: time.Now(), bytes: w.o.Free()}
		w.space.Store(s)
	}
	return s.bytes
}

// Low reports whether less than the floor is free.
func (w *Watch) Low() bool { return w.Free() < w.o.Floor }

// Scarce reports whether so little is free that only what cannot go elsewhere may be
// written.
func (w *Watch) Scarce() bool { return w.Free() < w.o.Floor/2 }

// Run watches until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		w.look(ctx)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (w *Watch) look(ctx context.Context) {
	w.logFreeSpace(ctx)
	w.compare(ctx)
	var oldest, leading time.Duration
	for _, a := range w.o.Ages() {
		oldest = max(oldest, a.Age)
		if a.Leads {
			leading = max(leading, a.Age)
		}
	}
	slow := oldest > w.o.Slow
	if w.slow.Swap(slow) != slow {
		is := int64(0)
		if slow {
			is = 1
			w.o.Log.Warn("the disk is slow: check its health and other processes that use it", "dir", w.o.Dir, "slow", true, "oldest", oldest)
		} else {
			w.o.Log.Info("the disk is fast again", "dir", w.o.Dir, "slow", false)
		}
		w.meters.slow.Record(ctx, is, w.dir())
	}
	if slow && w.o.Excused() {
		w.excused = time.Now()
	}
	counted := time.Since(w.excused)
	if min(leading, counted) > leaderPatience || min(oldest, counted) > followerPatience {
		w.o.Fail(fmt.Errorf("a disk write has been blocked for %s; check the disk that holds %s", oldest, w.o.Dir))
	}
}

// compare says when the disk gets slower than those of the others, and when it is as good again.
func (w *Watch) compare(ctx context.Context) {
	slower, changed := w.pace.compare(time.Now(), w.o.Others())
	if !changed {
		return
	}
	w.slower.Store(slower)
	if slower {
		w.o.Log.Warn("the disk is much slower than those of the other nodes: check what else uses it; this node will not lead shards until it recovers", "dir", w.o.Dir, "sync", w.Sync())
		w.meters.slower.Record(ctx, 1, w.dir())
		return
	}
	w.o.Log.Info("the disk is as fast as those of the other nodes again", "dir", w.o.Dir, "sync", w.Sync())
	w.meters.slower.Record(ctx, 0, w.dir())
}

// dir is the label that says which disk is meant.
func (w *Watch) dir() metric.RecordOption {
	return metric.WithAttributes(attribute.String("dir", w.o.Dir))
}

// logFreeSpace says when the free space falls below the floor, and when it is above it again.
func (w *Watch) logFreeSpace(ctx context.Context) {
	low := w.Low()
	if w.low.Swap(low) == low {
		return
	}
	if low {
		w.o.Log.Warn("the disk is nearly full: free up space; this node will not lead shards until then", "dir", w.o.Dir, "free", w.Free(), "free_disk", w.o.Floor)
		w.lack.Record(ctx, 1)
		return
	}
	w.o.Log.Info("the disk has enough free space again", "dir", w.o.Dir, "free", w.Free())
	w.lack.Record(ctx, 0)
}
