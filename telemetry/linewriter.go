package telemetry

import (
	"bytes"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"

	"quorumta/mail"
)

const (
	// lineDelay is how long a line may wait to be batched with others, and batchBytes is the size that
	// triggers a write at once. A busy node logs several lines per message.
	lineDelay  = 10 * time.Millisecond
	batchBytes = 32 << 10
	// maxBufferedBytes is the size of a buffer. If a destination takes longer than stallTimeout to accept that much, it is
	// slow or stalled, and lines that do not fit are dropped. Otherwise the writer has merely been waiting for the CPU, as
	// during a large mailing, and up to maxFullBuffers more can wait.
	maxBufferedBytes = 1 << 20
	stallTimeout     = 2 * time.Second
	maxFullBuffers   = 32
	// flushTimeout is how long Flush waits for a stalled destination.
	flushTimeout = time.Second
)

// lineWriter batches log lines and writes them in the background. Callers never block: lines are buffered up
// to a limit, then dropped and counted. Buffered lines are lost if the process is killed.
type lineWriter struct {
	out io.Writer
	// journal prefixes each line with its priority (sd-daemon(3)).
	journal bool
	// onDropped logs the number of dropped lines after the next successful write.
	onDropped func(n int64)
	// onError reports the first of a run of write errors. If it is nil, the lost lines are only counted.
	onError func(error)
	// The writing goroutine owns failing, which is set if the last write failed, and escaped, the batch as it
	// is written.
	failing bool
	escaped bytes.Buffer

	mu sync.Mutex
	// fullBuffers holds the buffers that precede waiting, oldest first.
	fullBuffers [][]byte
	// writingSince is when the current write to the destination began, or zero.
	writingSince time.Time

	current []byte
	spare   []byte // the previous buffer, kept for reuse
	timer   *time.Timer
	// idle is closed when the writing goroutine finishes. It is nil while none is running.
	idle chan struct{}
	// dropped counts all lost lines, and unreported those not yet passed to onDropped.
	dropped, unreported int64
}

// newLineWriter returns a lineWriter that writes to the given destination.
func newLineWriter(to io.Writer) *lineWriter { return &lineWriter{out: to} }

// Write buffers one complete line. It never blocks or fails.
func (l *lineWriter) Write(p []byte) (int, error) {
	priority := ""
	if l.journal {
		priority = linePriority(p)
	}
	l.enqueue(priority, p)
	return len(p), nil
}

// WriteLevel is like Write, for callers that know the line's level.
func (l *lineWriter) WriteLevel(level slog.Level, p []byte) {
	priority := ""
	if l.journal {
		priority = levelPriority(level)
	}
	l.enqueue(priority, p)
}

// enqueue buffers a line with its priority prefix, or drops it if the buffers are full.
func (l *lineWriter) enqueue(priority string, p []byte) {
	l.mu.Lock()
	l.enqueueLocked(priority, p)
	behind := len(l.fullBuffers) > 0 && l.writingSince.IsZero()
	l.mu.Unlock()
	if behind {
		runtime.Gosched() // the writer competes for the CPU with hundreds of callers
	}
}

// enqueueLocked buffers the line p, preceded by priority, and schedules a write. If the buffer is full, it drops and
// counts the line when the writer has stalled, too many buffers are waiting, or the line is too long.
func (l *lineWriter) enqueueLocked(priority string, p []byte) {
	if len(l.current)+len(p) > maxBufferedBytes {
		stalled := !l.writingSince.IsZero() && time.Since(l.writingSince) >= stallTimeout
		if stalled || len(l.fullBuffers) >= maxFullBuffers || len(p) > maxBufferedBytes {
			l.dropped++
			l.unreported++
			return
		}
		l.fullBuffers = append(l.fullBuffers, l.current)
		l.current = make([]byte, 0, maxBufferedBytes)
	}
	if len(l.current) == 0 {
		l.scheduleWriteLocked()
	}
	l.current = append(append(l.current, priority...), p...)
	if len(l.current) >= batchBytes || len(l.fullBuffers) > 0 {
		l.startWriteLocked()
	}
}

// scheduleWriteLocked arranges for the buffer to be written after lineDelay.
func (l *lineWriter) scheduleWriteLocked() {
	if l.timer == nil {
		l.timer = time.AfterFunc(lineDelay, l.StartFlush)
		return
	}
	l.timer.Reset(lineDelay)
}

// StartFlush starts writing the buffered lines without waiting for the result.
func (l *lineWriter) StartFlush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.startWriteLocked()
}

// startWriteLocked starts the writing goroutine if there are lines and it is not running.
func (l *lineWriter) startWriteLocked() {
	if l.idle == nil && len(l.current) > 0 {
		l.idle = make(chan struct{})
		go l.writeLoop()
	}
}

// writeLoop writes batches until the buffer is empty.
func (l *lineWriter) writeLoop() {
	escaped := &l.escaped
	for {
		l.mu.Lock()
		text := l.takeLocked()
		if len(text) == 0 {
			close(l.idle)
			l.idle = nil
			l.mu.Unlock()
			return
		}
		l.mu.Unlock()

		escaped.Reset()
		_, _ = mail.NewTerminalWriter(escaped).Write(text) // lines may contain untrusted input
		l.mu.Lock()
		l.writingSince = time.Now()
		l.mu.Unlock()
		written, err := l.out.Write(escaped.Bytes())
		if err != nil && l.onError != nil && !l.failing {
			l.onError(err)
		}
		l.failing = err != nil

		l.mu.Lock()
		l.writingSince = time.Time{}
		l.spare = text[:0]
		lost := l.unreported
		if err != nil { // the destination is gone or unavailable
			n := int64(bytes.Count(escaped.Bytes()[written:], []byte("\n")))
			l.dropped += n
			if l.onError != nil {
				l.unreported += n
			}
			lost = 0
		} else {
			l.unreported = 0
		}
		l.mu.Unlock()
		if lost > 0 && l.onDropped != nil {
			l.onDropped(lost)
		}
	}
}

// takeLocked removes and returns the oldest buffer, which is empty if no line is waiting.
func (l *lineWriter) takeLocked() []byte {
	text := l.current
	if len(l.fullBuffers) > 0 {
		text = l.fullBuffers[0]
		l.fullBuffers = slices.Delete(l.fullBuffers, 0, 1)
	} else if len(text) > 0 {
		l.current = l.spare[:0]
		l.spare = nil
	}
	return text
}

// Flush writes the buffered lines and waits up to flushTimeout for that to finish.
func (l *lineWriter) Flush() {
	timeout := time.NewTimer(flushTimeout)
	defer timeout.Stop()
	for {
		l.mu.Lock()
		l.startWriteLocked()
		idle := l.idle
		l.mu.Unlock()
		if idle == nil {
			return
		}
		select {
		case <-idle:
		case <-timeout.C:
			return
		}
	}
}

// CountLost adds n lines that were lost upstream to the dropped count, so that they are reported too.
func (l *lineWriter) CountLost(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropped += n
	l.unreported += n
}

// Dropped returns the number of lines lost so far.
func (l *lineWriter) Dropped() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped
}
