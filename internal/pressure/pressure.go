// Package pressure tracks how close the process is to its memory and file descriptor limits, so that it can
// reject new work before it runs out.
//
// Memory usage is the live heap at the last garbage collection plus the runtime's other memory, such as
// stacks. Garbage is excluded, because the collector lets it grow up to the limit however small the live heap
// is. Memory outside the Go runtime, such as the store's caches, is limited by its owners and is not counted.
package pressure

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
)

const (
	// Memory becomes short at highWatermark, a fraction of the limit, and stays short until usage falls below
	// lowWatermark. The gap prevents flapping.
	highWatermark = 0.90
	lowWatermark  = 0.85
	// maxReadingAge is the maximum age of a cached reading.
	maxReadingAge = 100 * time.Millisecond
	// forcedGCInterval is the interval of forced collections while memory is short. Released memory counts until
	// it is collected, and a node that accepts nothing allocates too little to trigger a collection.
	forcedGCInterval = 2 * time.Second
)

// MemoryOptions configures a MemoryMonitor. Zero values select the defaults.
type MemoryOptions struct {
	// Limit is the memory limit in bytes. The default is the Go memory limit; without one, memory is never
	// short.
	Limit int64
	// Used returns the memory in use, in bytes. The default reads the runtime's metrics.
	Used func() int64
	// Collect collects garbage; nil means runtime.GC.
	Collect func()
	// SetTarget, if not nil, receives the size in bytes at which the collector should keep the Go memory, whenever
	// it changes. It has the signature of debug.SetMemoryLimit, and needs Low or Usage to be called regularly.
	SetTarget func(int64) int64
	// Log receives a record when a shortage begins or ends. The default is slog.Default.
	Log *slog.Logger
	// Meter receives the metrics. It may be nil.
	Meter metric.Meter
}

// MemoryMonitor tracks memory pressure. It is safe for concurrent use.
type MemoryMonitor struct {
	limit   int64
	used    func() int64
	gc      func()
	log     *slog.Logger
	started time.Time
	// The times of the last reading and the last forced collection, relative to began.
	lastRead, lastGC atomic.Int64
	// usage is the last reading, as float64 bits.
	usage    atomic.Uint64
	shortage shortage
	// target is the value that setTarget has received last.
	target    atomic.Int64
	setTarget func(int64) int64
}

// NewMemoryMonitor returns a memory gauge and registers its metrics.
func NewMemoryMonitor(o MemoryOptions) (*MemoryMonitor, error) {
	g := &MemoryMonitor{limit: o.Limit, used: o.Used, gc: o.Collect, setTarget: o.SetTarget, log: o.Log, started: time.Now()}
	if g.limit <= 0 {
		g.limit = debug.SetMemoryLimit(-1) // a negative value only reads the limit
	}
	if g.used == nil {
		g.used = liveMemory
	}
	if g.gc == nil {
		g.gc = runtime.GC
	}
	if g.log == nil {
		g.log = slog.Default()
	}
	if o.Meter == nil {
		o.Meter = noop.NewMeterProvider().Meter("")
	}
	g.lastRead.Store(-int64(maxReadingAge))
	return g, g.registerMetrics(o.Meter)
}

// registerMetrics registers the memory pressure and memory limit gauges with m.
func (g *MemoryMonitor) registerMetrics(m metric.Meter) error {
	_, err := m.Float64ObservableGauge("quorumta_memory_pressure", metric.WithUnit("1"),
		metric.WithDescription("Live memory as a fraction of the limit; new clients are rejected above 0.9"),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			o.Observe(g.Usage())
			return nil
		}))
	_, errLimit := m.Int64ObservableGauge("quorumta_memory_limit", metric.WithUnit("By"),
		metric.WithDescription("The Go memory limit (GOMEMLIMIT)"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(g.limit)
			return nil
		}))
	return errors.Join(err, errLimit)
}

// Low reports whether memory is running out. It is cheap to call, because it reads the runtime's metrics at
// most ten times per second.
func (g *MemoryMonitor) Low() bool {
	g.refresh()
	return g.shortage.isActive()
}

// Exhausted reports whether memory has been low for longer than a brief peak.
func (g *MemoryMonitor) Exhausted() bool { return g.Low() && g.shortage.isLasting() }

// Usage returns live memory as a fraction of the limit, or 0 if there is no limit.
func (g *MemoryMonitor) Usage() float64 {
	g.refresh()
	return math.Float64frombits(g.usage.Load())
}

// refresh takes a new reading if the last one is stale, and logs when a shortage begins or ends. It also adjusts the
// garbage collector's target, and periodically forces a collection during a shortage.
func (g *MemoryMonitor) refresh() {
	now := int64(time.Since(g.started))
	last := g.lastRead.Load()
	if now-last < int64(maxReadingAge) || !g.lastRead.CompareAndSwap(last, now) {
		return // still fresh, or another goroutine is refreshing
	}
	if g.limit == math.MaxInt64 {
		return
	}
	if g.shortage.isActive() && now-g.lastGC.Load() >= int64(forcedGCInterval) {
		g.lastGC.Store(now)
		g.gc()
	}
	used := g.used()
	target := min(gcTargetFor(used), g.limit)
	if g.setTarget != nil && g.target.Swap(target) != target {
		g.setTarget(target)
	}
	share := float64(used) / float64(g.limit)
	g.usage.Store(math.Float64bits(share))
	switch {
	case share >= highWatermark && g.shortage.begin():
		g.lastGC.Store(now)
		g.log.Warn("running out of memory, rejecting new clients; if this persists, raise GOMEMLIMIT",
			"used", used, "limit", g.limit)
	case share < lowWatermark && g.shortage.end():
		g.log.Info("memory usage is back to normal, accepting new clients", "used", used, "limit", g.limit)
	}
}

// Runtime metrics for liveMemory: the live heap plus all mapped memory that is not heap objects, unused or
// free heap, or released pages.
const (
	metricLiveHeap     = "/gc/heap/live:bytes"
	metricTotalMemory  = "/memory/classes/total:bytes"
	metricHeapObjects  = "/memory/classes/heap/objects:bytes"
	metricHeapUnused   = "/memory/classes/heap/unused:bytes"
	metricHeapFree     = "/memory/classes/heap/free:bytes"
	metricHeapReleased = "/memory/classes/heap/released:bytes"
)

// liveMemory returns the number of bytes that a garbage collection would not free.
func liveMemory() int64 {
	samples := []metrics.Sample{
		{Name: metricLiveHeap}, {Name: metricTotalMemory}, {Name: metricHeapObjects},
		{Name: metricHeapUnused}, {Name: metricHeapFree}, {Name: metricHeapReleased},
	}
	metrics.Read(samples)
	// The live heap, plus the total memory less all classes of heap memory.
	sum := samples[0].Value.Uint64() + samples[1].Value.Uint64()
	for _, s := range samples[2:] {
		sum -= s.Value.Uint64()
	}
	return int64(sum)
}
