package pressure

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// One in reservedDivisor file descriptors, up to maxReserved, is reserved for storage, deliveries and clients
// that are already connected.
const (
	reservedDivisor = 4
	maxReserved     = 8192
)

// FileLimit returns the process's limit on open file descriptors. Go raises it to the hard RLIMIT_NOFILE at
// startup.
func FileLimit() int64 {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 1024
	}
	return int64(min(l.Cur, 1<<31))
}

// ClientThreshold returns the number of open file descriptors at which new clients are rejected, given the
// process limit.
func ClientThreshold(limit int64) int64 { return limit - min(limit/reservedDivisor, maxReserved) }

// RequiredFileLimit returns a process limit whose ClientThreshold is at least open.
func RequiredFileLimit(open int64) int64 {
	threshold := open * reservedDivisor / (reservedDivisor - 1)
	if threshold/reservedDivisor > maxReserved {
		threshold = open + maxReserved
	}
	for ClientThreshold(threshold) < open {
		threshold++
	}
	return threshold
}

// FileMonitor tracks how close the process is to its file descriptor limit. It is safe for concurrent use.
type FileMonitor struct {
	limit     int64
	log       *slog.Logger
	started   time.Time
	lastCount atomic.Int64 // time of the last count, relative to began
	open      atomic.Int64
	shortage  shortage
	count     func() (int64, error)
}

// NewFileMonitor returns a file descriptor monitor and registers its metrics with m.
func NewFileMonitor(log *slog.Logger, m metric.Meter) (*FileMonitor, error) {
	f := &FileMonitor{limit: FileLimit(), log: log, started: time.Now(), count: countFiles}
	f.lastCount.Store(-int64(maxReadingAge))
	_, err := m.Float64ObservableGauge("quorumta_open_files_pressure", metric.WithUnit("1"),
		metric.WithDescription("Open file descriptors as a fraction of the limit; new clients are rejected above 0.75"),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			f.refresh()
			o.Observe(float64(f.open.Load()) / float64(f.limit))
			return nil
		}))
	_, errMax := m.Int64ObservableGauge("quorumta_open_files_limit",
		metric.WithDescription("Maximum number of open file descriptors"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(f.limit)
			return nil
		}))
	return f, errors.Join(err, errMax)
}

// Low reports whether file descriptors are so scarce that new clients must be rejected.
func (f *FileMonitor) Low() bool {
	f.refresh()
	return f.shortage.isActive()
}

// Exhausted reports whether file descriptors have been low for longer than a brief peak.
func (f *FileMonitor) Exhausted() bool { return f.Low() && f.shortage.isLasting() }

// Overloaded is like Low, but also checks the descriptor of a newly accepted connection. The kernel assigns the
// lowest free number, so at least that many are in use.
func (f *FileMonitor) Overloaded(conn net.Conn) bool {
	number := int64(-1)
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { number = int64(fd) })
		}
	}
	if number >= ClientThreshold(f.limit) {
		f.recordCount(number)
		return true
	}
	return f.Low()
}

// refresh recounts the open file descriptors if the last count is stale.
func (f *FileMonitor) refresh() {
	now := int64(time.Since(f.started))
	last := f.lastCount.Load()
	if now-last < int64(maxReadingAge) || !f.lastCount.CompareAndSwap(last, now) {
		return // still fresh, or another goroutine is refreshing
	}
	if n, err := f.count(); err == nil {
		f.recordCount(n)
	}
}

// countFiles returns the number of open file descriptors. Since Linux 6.2 it is the size of /proc/self/fd.
func countFiles() (int64, error) {
	const dir = "/proc/self/fd"
	info, err := os.Stat(dir)
	if err != nil {
		return 0, err
	}
	if info.Size() > 0 {
		return info.Size(), nil
	}
	d, err := os.Open(dir)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return FileLimit(), nil
	}
	if err != nil {
		return 0, err
	}
	defer d.Close()
	names, err := d.Readdirnames(-1)
	return int64(len(names)) - 1, err
}

// recordCount stores the number of open file descriptors, and logs when a shortage begins or ends.
func (f *FileMonitor) recordCount(open int64) {
	f.open.Store(open)
	threshold := ClientThreshold(f.limit)
	switch {
	case open >= threshold && f.shortage.begin():
		f.log.Warn("running out of file descriptors, rejecting new clients; if this persists, raise LimitNOFILE in the systemd unit or ulimit -n",
			"open", open, "limit", f.limit)
	// A shortage ends only somewhat below the threshold, so that it does not flap.
	case open < threshold-threshold/16 && f.shortage.end():
		f.log.Info("file descriptor usage is back to normal, accepting new clients", "open", open, "limit", f.limit)
	}
}
