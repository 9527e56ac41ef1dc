package snapshot

import (
	"context"
	"io"
	"time"
)

const (
	throttleWriteBytes = 64 << 10 // bytes per write
	throttleGrace      = time.Second
)

// throttledWriter is a rate-limited io.Writer. It is not safe for concurrent use.
type throttledWriter struct {
	ctx            context.Context
	w              io.Writer
	bytesPerSecond int64
	nextWriteAt    time.Time // when the next piece may be written
}

// NewThrottledWriter returns a writer to w that is limited to rate bytes per second, or unlimited if rate is 0. It
// fails with ctx.Err() once ctx is done.
//
// Bulk copies use it so that they do not starve mail of disk or network capacity.
func NewThrottledWriter(ctx context.Context, w io.Writer, rate int64) io.Writer {
	return &throttledWriter{ctx: ctx, w: w, bytesPerSecond: rate}
}

// Write implements io.Writer.
func (w *throttledWriter) Write(b []byte) (n int, err error) {
	for len(b) > 0 {
		part := b[:min(len(b), throttleWriteBytes)]
		if err := w.wait(len(part)); err != nil {
			return n, err
		}
		m, err := w.w.Write(part)
		n += m
		if err != nil {
			return n, err
		}
		b = b[m:]
	}
	return n, w.ctx.Err()
}

// wait blocks until n bytes may be written. Unused time counts as credit only if it is at most grace.
func (w *throttledWriter) wait(n int) error {
	if w.bytesPerSecond <= 0 {
		return w.ctx.Err()
	}
	now := time.Now()
	if now.Sub(w.nextWriteAt) > throttleGrace {
		w.nextWriteAt = now
	}
	delay := w.nextWriteAt.Sub(now)
	w.nextWriteAt = w.nextWriteAt.Add(time.Duration(n) * time.Second / time.Duration(w.bytesPerSecond))
	if delay <= 0 {
		return w.ctx.Err()
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}
