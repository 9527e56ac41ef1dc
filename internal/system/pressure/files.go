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

// keptShare is the part of all files that clients leave to others: to the storage, to deliveries, and
// to what is opened for clients that are served already. mostKept bounds it.
const (
	keptShare = 4
	mostKept  = 8192
)

// MostFiles is how many files and sockets this process may have open at once. Go raises that at each
// start to the most that the system allows (the hard RLIMIT_NOFILE).
func MostFiles() int64 {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 1024
	}
	return int64(min(l.Cur, 1<<31))
}

// ForClients is how many files there may be when a client is let in, of so many.
func ForClients(most int64) int64 { return most - min(most/keptShare, mostKept) }

// FilesFor is how many a process must be allowed to open, so that there may be so many when a client is
// let in.
func FilesFor(open int64) int64 {
	most := open * keptShare / (keptShare - 1)
	if most/keptShare > mostKept {
		most = open + mostKept
	}
	for ForClients(most) < open {
		most++
	}
	return most
}

// Files tells how near this process is to the number of files and sockets that it may have open. Its
// methods are safe for concurrent use.
type Files struct {
	most  int64
	log   *slog.Logger
	began time.Time
	read  atomic.Int64 // when they were counted, as time since began
	open  atomic.Int64
	short atomic.Bool
	count func() (int64, error)
}

// NewFiles makes one.
func NewFiles(log *slog.Logger, m metric.Meter) (*Files, error) {
	f := &Files{most: MostFiles(), log: log, began: time.Now(), count: countFiles}
	f.read.Store(-int64(freshness))
	_, err := m.Float64ObservableGauge("quorumta_open_files_pressure", metric.WithUnit("1"),
		metric.WithDescription("Open file descriptors as a fraction of the limit; new clients are rejected above 0.75"),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			f.refresh()
			o.Observe(float64(f.open.Load()) / float64(f.most))
			return nil
		}))
	_, errMost := m.Int64ObservableGauge("quorumta_open_files_limit",
		metric.WithDescription("Maximum number of open file descriptors"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(f.most)
			return nil
		}))
	return f, errors.Join(err, errMost)
}

// Short reports whether clients have to leave the rest of the files to others.
func (f *Files) Short() bool {
	f.refresh()
	return f.short.Load()
}

// Crowded reports the same right after a connection has come. The system gives each the lowest number
// that is free, so that at least so many are in use.
func (f *Files) Crowded(conn net.Conn) bool {
	number := int64(-1)
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { number = int64(fd) })
		}
	}
	if number >= ForClients(f.most) {
		f.note(number)
		return true
	}
	return f.Short()
}

func (f *Files) refresh() {
	now, last := int64(time.Since(f.began)), f.read.Load()
	if now-last < int64(freshness) || !f.read.CompareAndSwap(last, now) {
		return // fresh, or being made so
	}
	if n, err := f.count(); err == nil {
		f.note(n)
	}
}

// countFiles counts them. Linux tells how many there are as the folder's size since version 6.2.
func countFiles() (int64, error) {
	const folder = "/proc/self/fd"
	info, err := os.Stat(folder)
	if err != nil {
		return 0, err
	}
	if info.Size() > 0 {
		return info.Size(), nil
	}
	d, err := os.Open(folder)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return MostFiles(), nil
	}
	if err != nil {
		return 0, err
	}
	defer d.Close()
	names, err := d.Readdirnames(-1)
	return int64(len(names)) - 1, err
}

// note notes how many are open, and says once when that begins to be too much, and when it ends.
func (f *Files) note(open int64) {
	f.open.Store(open)
	most := ForClients(f.most)
	switch {
	case open >= most && f.short.CompareAndSwap(false, true):
		f.log.Warn("running out of file descriptors, rejecting new clients; if this persists, raise LimitNOFILE in the systemd unit or ulimit -n",
			"open", open, "limit", f.most)
	case open < most-most/16 && f.short.CompareAndSwap(true, false):
		f.log.Info("file descriptor usage is back to normal, accepting new clients", "open", open, "limit", f.most)
	}
}
