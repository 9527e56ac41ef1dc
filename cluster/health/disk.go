package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/timeutil"
)

const (
	diskCheckInterval = 100 * time.Millisecond
	// How long a write may stall before the node fails. The limit is shorter for a leader, because its shards
	// wait for it.
	leaderStallLimit   = 10 * time.Second
	followerStallLimit = 30 * time.Second
)

// DiskOptions configures a DiskMonitor. Every field is required.
type DiskOptions struct {
	// PendingWrites returns the age of each group's oldest pending write.
	PendingWrites func() []PendingWrite
	// SlowThreshold is the age above which the disk counts as slow.
	SlowThreshold time.Duration
	// IsStallTolerated reports whether writes are waiting for free space, or a majority of the members have slow disks,
	// as during a storage failover. Such time does not count toward failing the node.
	IsStallTolerated func() bool
	// Fail is called when a write has stalled for too long.
	Fail func(error)
	// FreeBytes returns the disk's free space in bytes.
	FreeBytes func() uint64
	// MinFreeBytes is the minimum free space for accepting mail, in bytes; 0 means no minimum.
	MinFreeBytes uint64
	// PeerSyncLatencies returns the fsync latencies that the other members have reported.
	PeerSyncLatencies func() []time.Duration
	Dir               string
	Log               *slog.Logger
	Meter             metric.Meter
}

// PendingWrite is the age of a group's oldest pending write.
type PendingWrite struct {
	Age      time.Duration
	IsLeader bool // the node leads the group, or did when the write began
}

// DiskMonitor monitors a disk. It is safe for concurrent use.
type DiskMonitor struct {
	o DiskOptions
	diskMeters
	latency         syncLatency
	slow            atomic.Bool
	slowerThanPeers atomic.Bool
	low             atomic.Bool // the last logged result of IsLowOnSpace
	space           atomic.Pointer[spaceSample]
	// The rest is owned by Run.
	toleratedAt time.Time // when a slow disk was last excused
	pauses      processPauses
}

// diskMeters holds the metrics. Each gauge is 1 while its condition holds.
type diskMeters struct {
	slow, slower, lowSpace metric.Int64Gauge
	syncs                  metric.Float64Histogram
}

// newDiskMeters registers the disk metrics.
func newDiskMeters(m metric.Meter) (x diskMeters, err error) {
	var errs [4]error
	x.slow, errs[0] = m.Int64Gauge("quorumta_raft_slow_disk",
		metric.WithDescription("1 while a disk write has been pending for more than a second"))
	x.slower, errs[1] = m.Int64Gauge("quorumta_raft_slower_disk",
		metric.WithDescription("1 while this node's fsync latency is much higher than that of the other nodes. The node then gives up shard leadership"))
	x.lowSpace, errs[2] = m.Int64Gauge("quorumta_raft_low_disk",
		metric.WithDescription("1 while free disk space is below keep.free_disk. The node then gives up shard leadership. Shards accept mail while a majority of their replicas have enough space"))
	x.syncs, errs[3] = m.Float64Histogram("quorumta_raft_disk_sync_seconds", metric.WithUnit("s"),
		metric.WithDescription("Histogram: fsync latency of the Raft log on this node"),
		metric.WithExplicitBucketBoundaries(.0001, .0002, .0005, .001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10))
	if err := errors.Join(errs[:]...); err != nil {
		return x, fmt.Errorf("cannot register metrics: %w", err)
	}
	return x, nil
}

// spaceSample is a measurement of free space.
type spaceSample struct {
	at    time.Time
	bytes uint64
}

// NewDiskMonitor returns a DiskMonitor. Monitoring starts with Run.
func NewDiskMonitor(o DiskOptions) (*DiskMonitor, error) {
	x, err := newDiskMeters(o.Meter)
	if err != nil {
		return nil, err
	}
	x.lowSpace.Record(context.Background(), 0) // start at zero, so that an alert sees the change
	return &DiskMonitor{o: o, diskMeters: x}, nil
}

// RecordSync records the duration of one fsync of the log.
func (w *DiskMonitor) RecordSync(latency time.Duration) {
	w.latency.record(latency)
	w.syncs.Record(context.Background(), latency.Seconds())
}

// SyncLatency returns the median of the recent fsync latencies, or 0 if there are too few samples.
func (w *DiskMonitor) SyncLatency() time.Duration { return w.latency.median() }

// IsSlowerThanPeers reports whether fsync is much slower on this node than on the other members.
func (w *DiskMonitor) IsSlowerThanPeers() bool { return w.slowerThanPeers.Load() }

// IsSlow reports whether a write has been pending for longer than DiskOptions.SlowThreshold.
func (w *DiskMonitor) IsSlow() bool { return w.slow.Load() }

// FreeBytes returns the disk's free space in bytes. The value is cached for 100 ms, because it is needed for every
// message.
func (w *DiskMonitor) FreeBytes() uint64 {
	s := w.space.Load()
	if s == nil || time.Since(s.at) > diskCheckInterval {
		s = &spaceSample{at: time.Now(), bytes: w.o.FreeBytes()}
		w.space.Store(s)
	}
	return s.bytes
}

// IsLowOnSpace reports whether free space is below DiskOptions.MinFreeBytes.
func (w *DiskMonitor) IsLowOnSpace() bool { return w.FreeBytes() < w.o.MinFreeBytes }

// IsCriticallyLow reports whether free space is below half of DiskOptions.MinFreeBytes, so that only data that cannot go elsewhere
// should be written.
func (w *DiskMonitor) IsCriticallyLow() bool { return w.FreeBytes() < w.o.MinFreeBytes/2 }

// Run monitors the disk until ctx is done.
func (w *DiskMonitor) Run(ctx context.Context) {
	w.check(ctx)
	for timeutil.Sleep(ctx, timeutil.UntilAlignedTick(diskCheckInterval)) {
		w.check(ctx)
	}
}

// check updates the disk's status, and calls DiskOptions.Fail if a write has stalled for too long.
func (w *DiskMonitor) check(ctx context.Context) {
	w.logFreeSpace(ctx)
	w.compareWithPeers(ctx)
	var oldest, oldestAsLeader time.Duration
	for _, a := range w.o.PendingWrites() {
		oldest = max(oldest, a.Age)
		if a.IsLeader {
			oldestAsLeader = max(oldestAsLeader, a.Age)
		}
	}
	now := time.Now() // after the ages, so that a pause that they include is noticed
	w.pauses.tick(now, oldest)
	oldest = w.pauses.runningTime(oldest)
	oldestAsLeader = w.pauses.runningTime(oldestAsLeader)
	slow := oldest > w.o.SlowThreshold
	if w.slow.Swap(slow) != slow {
		is := int64(0)
		if slow {
			is = 1
			w.o.Log.Warn("the disk is slow: check its health and other processes that use it", "dir", w.o.Dir, "slow", true, "oldest", oldest)
		} else {
			w.o.Log.Info("the disk is fast again", "dir", w.o.Dir, "slow", false)
		}
		w.diskMeters.slow.Record(ctx, is, w.dirLabel())
	}
	if slow && w.o.IsStallTolerated() {
		w.toleratedAt = now
	}
	counted := w.pauses.runningTime(now.Sub(w.toleratedAt))
	if min(oldestAsLeader, counted) > leaderStallLimit || min(oldest, counted) > followerStallLimit {
		w.o.Fail(fmt.Errorf("a disk write has been blocked for %s; check the disk that holds %s", oldest, w.o.Dir))
	}
}

// compareWithPeers updates, logs and exports whether this disk is much slower than those of the other members.
func (w *DiskMonitor) compareWithPeers(ctx context.Context) {
	slower, changed := w.latency.compare(time.Now(), w.o.PeerSyncLatencies())
	if !changed {
		return
	}
	w.slowerThanPeers.Store(slower)
	if slower {
		w.o.Log.Warn("the disk is much slower than those of the other nodes: check what else uses it; this node will not lead shards until it recovers", "dir", w.o.Dir, "sync", w.SyncLatency())
		w.diskMeters.slower.Record(ctx, 1, w.dirLabel())
		return
	}
	w.o.Log.Info("the disk is as fast as those of the other nodes again", "dir", w.o.Dir, "sync", w.SyncLatency())
	w.diskMeters.slower.Record(ctx, 0, w.dirLabel())
}

// dirLabel returns the metric label that identifies the disk.
func (w *DiskMonitor) dirLabel() metric.RecordOption {
	return metric.WithAttributes(attribute.String("dir", w.o.Dir))
}

// logFreeSpace logs and exports each time free space crosses the minimum.
func (w *DiskMonitor) logFreeSpace(ctx context.Context) {
	low := w.IsLowOnSpace()
	if w.low.Swap(low) == low {
		return
	}
	if low {
		w.o.Log.Warn("the disk is nearly full: free up space; this node will not lead shards until then", "dir", w.o.Dir,
			"free", w.FreeBytes(), "free_disk", w.o.MinFreeBytes)
		w.lowSpace.Record(ctx, 1)
		return
	}
	w.o.Log.Info("the disk has enough free space again", "dir", w.o.Dir, "free", w.FreeBytes())
	w.lowSpace.Record(ctx, 0)
}
