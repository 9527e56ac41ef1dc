package telemetry

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	// lineDelay is how long a line may wait to be batched with others, and batchBytes is the size that
	// triggers a write at once. A busy node logs several lines per message.
	lineDelay = 10 * time.Millisecond
	lineRoom  = 32 << 10
	// maxBufferedBytes limits the buffer for a slow or stalled destination. Further lines are dropped.
	lineMost = 1 << 20
	// flushTimeout is how long Flush waits for a stalled destination.
	lastWords = time.Second
)

// lineWriter batches log lines and writes them in the background. Callers never block: lines are buffered up
// to a limit, then dropped and counted. Buffered lines are lost if the process is killed.
type lines struct {
	to io.Writer
	// journal prefixes each line with its priority (sd-daemon(3)).
	journal bool
	// onDropped logs the number of dropped lines after the next successful write.
	tell func(n int64)
	// onError reports the first of a run of write errors. If it is nil, the lost lines are only counted.
	complain func(error)
	mute     bool // the last write failed; owned by the writing goroutine

	mu      sync.Mutex
	waiting []byte
	spare   []byte // the previous buffer, kept for reuse
	bell    *time.Timer
	// idle is closed when the writing goroutine finishes. It is nil while none is running.
	idle chan struct{}
	// dropped counts all lost lines, and unreported those not yet passed to onDropped.
	dropped, untold int64
}

// newLineWriter returns a lineWriter that writes to the given destination.
func newLines(to io.Writer) *lines { return &lines{to: to} }

// Write buffers one complete line. It never blocks or fails.
func (l *lines) Write(p []byte) (int, error) {
	rank := ""
	if l.journal {
		rank = priority(p)
	}
	l.put(rank, p)
	return len(p), nil
}

// Put is like Write, for callers that know the line's level.
func (l *lines) Put(level slog.Level, p []byte) {
	rank := ""
	if l.journal {
		rank = rankOf(level)
	}
	l.put(rank, p)
}

// enqueue buffers a line with its priority prefix, or drops it if the buffer is full.
func (l *lines) put(rank string, p []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting)+len(p) > lineMost {
		l.dropped++
		l.untold++
		return
	}
	if len(l.waiting) == 0 {
		l.ringLocked()
	}
	l.waiting = append(append(l.waiting, rank...), p...)
	if len(l.waiting) >= lineRoom {
		l.beginLocked()
	}
}

// scheduleWriteLocked arranges for the buffer to be written after lineDelay.
func (l *lines) ringLocked() {
	if l.bell == nil {
		l.bell = time.AfterFunc(lineDelay, l.Hurry)
		return
	}
	l.bell.Reset(lineDelay)
}

// StartFlush starts writing the buffered lines without waiting for the result.
func (l *lines) Hurry() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.beginLocked()
}

// startWriteLocked starts the writing goroutine if there are lines and it is not running.
func (l *lines) beginLocked() {
	if l.idle == nil && len(l.waiting) > 0 {
		l.idle = make(chan struct{})
		go l.write()
	}
}

// writeLoop writes batches until the buffer is empty.
func (l *lines) write() {
	for {
		l.mu.Lock()
		text := l.waiting
		if len(text) == 0 {
			close(l.idle)
			l.idle = nil
			l.mu.Unlock()
			return
		}
		l.waiting, l.spare = l.spare[:0], nil
		l.mu.Unlock()

		_, err := l.to.Write(text)
		if err != nil && l.complain != nil && !l.mute {
			l.complain(err)
		}
		l.mute = err != nil

		l.mu.Lock()
		l.spare = text[:0]
		lost := l.untold
		if err != nil { // the destination is gone or unavailable
			n := int64(bytes.Count(text, []byte("\n")))
			l.dropped += n
			if l.complain != nil {
				l.untold += n
			}
			lost = 0
		} else {
			l.untold = 0
		}
		l.mu.Unlock()
		if lost > 0 && l.tell != nil {
			l.tell(lost)
		}
	}
}

// Flush writes the buffered lines and waits up to flushTimeout for that to finish.
func (l *lines) Flush() {
	late := time.NewTimer(lastWords)
	defer late.Stop()
	for {
		l.mu.Lock()
		l.beginLocked()
		idle := l.idle
		l.mu.Unlock()
		if idle == nil {
			return
		}
		select {
		case <-idle:
		case <-late.C:
			return
		}
	}
}

// CountLost adds n lines that were lost upstream to the dropped count, so that they are reported too.
func (l *lines) Lose(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropped += n
	l.untold += n
}

// Dropped returns the number of lines lost so far.
func (l *lines) Dropped() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped
}
