// Package batch implements group commit for a shard's log. Each entry costs an fsync on every replica, so
// event groups that arrive during one commit share the next entry.
//
// When the writer is idle, new mail starts an entry immediately, because its client is waiting. Claims and
// outcomes join new mail, or wait a few milliseconds for each other. Unless the replicas are far apart, a
// second concurrent entry starts only when enough groups are waiting to fill it. A Writer is safe for
// concurrent use.
package batch

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/goroutine"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// MaxGroups and maxEntryBytes limit a shared entry. maxEntryBytes fits three parts of large messages: the
	// log allows 1 MiB per entry, and sizes other than content are estimates.
	MaxGroups     = 200
	maxEntryBytes = 3*event.MaxPartBytes + 16<<10
	// maxWaiting and maxWaitingBytes limit the groups that wait for an entry. New mail may use three quarters
	// of each, which leaves capacity for the outcomes of queued mail.
	maxWaiting      = 16384
	maxWaitingBytes = 32 << 20
	// maxBatchDelay is how long claims and outcomes wait for other groups. They stop waiting when there are
	// minBatchSize of them.
	maxBatchDelay = 5 * time.Millisecond
	minBatchSize  = 16
	// After an entry with minYieldSize groups, the goroutines that are ready to run go first, so that their
	// groups share the next entry. This saves syncs on a busy CPU, and delays nothing on an idle one.
	minYieldSize = 4
	// PipelineRoundTrip is the round-trip time from which entries are pipelined: one starts every 1/entriesPerRoundTrip of a
	// round trip, with at most maxPipelined in flight.
	PipelineRoundTrip   = 2 * time.Millisecond
	entriesPerRoundTrip = 8
	maxPipelined        = 32
)

// Errors for groups that were not proposed.
var (
	// ErrNotProposed means that nothing was proposed, so another shard may be tried.
	ErrNotProposed = errors.New("the write to the queue was not attempted")
	// ErrNoLeader is an ErrNotProposed: the shard has no known active leader.
	ErrNoLeader = fmt.Errorf("%w: the shard has no leader", ErrNotProposed)
	// ErrBusy is an ErrNotProposed: too many groups are waiting.
	ErrBusy = fmt.Errorf("%w: too many writes are waiting to be committed", ErrNotProposed)
	// ErrDuplicatePending is an ErrNotProposed: the shard has an earlier submission of the message, which it cannot
	// acknowledge yet. Retry on the same shard; another would create a duplicate.
	ErrDuplicatePending = fmt.Errorf("%w: the message was already submitted but has not been replicated to a second zone yet", ErrNotProposed)
)

// Verdict is the result of proposing a group. If Err is ErrNotProposed, nothing was proposed. With any other
// error it is unknown whether the group will be committed (PROTOCOL 19).
type Verdict struct {
	Result state.Result
	Err    error
}

// IsDefinite reports whether the result is final. It is not after an error, or if the group was committed in a
// later term than intended; the group may then be proposed again.
func (v Verdict) IsDefinite() bool { return v.Err == nil && v.Result != state.WrongTerm }

// NotProposed reports whether nothing was proposed.
func (v Verdict) NotProposed() bool { return errors.Is(v.Err, ErrNotProposed) }

// Error returns the reason why the group was not applied, for error messages.
func (v Verdict) Error() error {
	if v.Err != nil {
		return v.Err
	}
	return fmt.Errorf("the queue did not apply the change, for example because the shard's leader changed in the meantime (result %q)", v.Result)
}

// PendingGroup is a group that waits for an entry. Settled is called once with the verdict, from any goroutine, and
// must not block.
type PendingGroup struct {
	Group     event.Group
	OnVerdict func(Verdict)
	// Span is the proposer's trace context, or zero.
	Span trace.SpanContext
}

// Writer batches the groups of a shard's active leader into log entries. It is safe for concurrent use.
type Writer struct {
	maxInFlight int
	roundTrip   func() time.Duration
	spawn       func(func()) bool
	commit      func([]PendingGroup) // see leader/commit.go

	mu           sync.Mutex
	waiting      []PendingGroup
	waitingBytes int       // estimated size of the waiting groups
	waitingSince time.Time // when the current batch started to wait
	inFlight     int       // entries in flight
	lastStart    time.Time // when the newest entry started
	// timer starts an entry at due. due is zero while the timer is stopped.
	timer      *time.Timer
	timerDueAt time.Time
	closed     bool
}

// New returns a Writer. It calls commit from up to maxInFlight goroutines, or more while roundTrip is at least PipelineRoundTrip.
// commit must write its groups as one entry and call each one's OnVerdict; it may do so after returning, so that
// other entries are not delayed. Groups keep their order within an entry, but concurrent entries may be
// reordered. spawn starts a goroutine, or returns false during shutdown.
func New(maxInFlight int, roundTrip func() time.Duration, spawn func(func()) bool, commit func([]PendingGroup)) *Writer {
	return &Writer{maxInFlight: maxInFlight, roundTrip: roundTrip, spawn: spawn, commit: commit}
}

// Add queues a group for the log. onVerdict is called with the verdict, possibly before Add returns.
func (w *Writer) Add(g event.Group, onVerdict func(Verdict)) {
	if err := w.Enqueue(PendingGroup{Group: g, OnVerdict: onVerdict}); err != nil {
		onVerdict(Verdict{Err: err})
	}
}

// Enqueue is like Add, but returns an error instead of calling OnVerdict if the group cannot be queued.
func (w *Writer) Enqueue(g PendingGroup) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return ErrNoLeader
	}
	bytes := estimateSize(g.Group)
	groupLimit := maxWaiting
	byteLimit := maxWaitingBytes
	if isNewMail(g.Group) { // leave a quarter of the capacity for the outcomes of queued mail
		groupLimit = groupLimit / 4 * 3
		byteLimit = byteLimit / 4 * 3
	}
	if len(w.waiting) >= groupLimit || w.waitingBytes+bytes > byteLimit {
		return ErrBusy
	}
	if len(w.waiting) == 0 {
		w.waitingSince = time.Now()
	}
	w.waiting = append(w.waiting, g)
	w.waitingBytes += bytes
	if !w.startLocked() {
		w.waiting = w.waiting[:len(w.waiting)-1]
		w.waitingBytes -= bytes
		return ErrNoLeader
	}
	return nil
}

// startLocked proposes the pending groups as one log entry, now or by timer, if the concurrency limit allows.
// It returns false if no goroutine can be started, in which case the groups would wait forever.
func (w *Writer) startLocked() bool {
	rtt := w.roundTrip()
	maxInFlight := w.maxInFlight
	if rtt >= PipelineRoundTrip {
		maxInFlight = max(maxInFlight, maxPipelined)
	}
	// Without pipelining, only a full batch may start while another entry is in flight.
	if w.inFlight > 0 && (w.inFlight >= maxInFlight || (rtt < PipelineRoundTrip && !w.isFullLocked())) {
		return true
	}
	if delay := w.delayLocked(w.inFlight, rtt); delay > 0 {
		w.armTimerLocked(delay)
		return true
	}
	if !w.spawn(w.writeLoop) {
		return false
	}
	w.inFlight++
	return true
}

// isFullLocked reports whether enough groups are waiting to fill an entry.
func (w *Writer) isFullLocked() bool {
	return len(w.waiting) >= MaxGroups || w.waitingBytes >= maxEntryBytes/2
}

// delayLocked returns how much longer the waiting groups should wait for others, given the number of other
// entries in flight and the round-trip time.
func (w *Writer) delayLocked(inFlight int, rtt time.Duration) time.Duration {
	var delay time.Duration
	if inFlight > 0 && rtt >= PipelineRoundTrip && !w.isFullLocked() {
		delay = rtt/entriesPerRoundTrip - time.Since(w.lastStart)
	}
	if (inFlight == 0 || rtt >= PipelineRoundTrip) && w.mayWaitLocked() {
		delay = max(delay, maxBatchDelay-time.Since(w.waitingSince))
	}
	return delay
}

// mayWaitLocked reports whether the batch is still small and recent, and contains no urgent group.
func (w *Writer) mayWaitLocked() bool {
	return len(w.waiting) < minBatchSize && time.Since(w.waitingSince) < maxBatchDelay &&
		!slices.ContainsFunc(w.waiting, func(g PendingGroup) bool { return !mayWait(g.Group) })
}

// armTimerLocked schedules an entry to start after the delay, unless one is scheduled earlier.
func (w *Writer) armTimerLocked(delay time.Duration) {
	due := time.Now().Add(delay)
	if !w.timerDueAt.IsZero() && !due.Before(w.timerDueAt) {
		return
	}
	w.timerDueAt = due
	if w.timer == nil {
		w.timer = time.AfterFunc(delay, w.onTimer)
		return
	}
	w.timer.Reset(delay)
}

// onTimer starts an entry when the batching delay has passed. It closes the writer if no goroutine can be started.
func (w *Writer) onTimer() {
	w.mu.Lock()
	w.timerDueAt = time.Time{}
	ok := w.closed || len(w.waiting) == 0 || w.startLocked()
	w.mu.Unlock()
	if !ok {
		w.Close()
	}
}

// writeLoop commits entries until no group is ready.
func (w *Writer) writeLoop() {
	goroutine.GrowStack()
	for {
		batch := w.nextBatch()
		if len(batch) == 0 {
			return
		}
		w.commit(batch)
		if len(batch) >= minYieldSize {
			runtime.Gosched()
		}
	}
}

// nextBatch removes and returns the groups for the next entry, in order. If none are ready it returns nil, and
// the calling goroutine must exit.
func (w *Writer) nextBatch() []PendingGroup {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.waiting) > 0 {
		if delay := w.delayLocked(w.inFlight-1, w.roundTrip()); delay > 0 {
			w.armTimerLocked(delay)
			w.inFlight--
			return nil
		}
	}
	n := 0
	bytes := 0
	for n < len(w.waiting) && n < MaxGroups {
		more := estimateSize(w.waiting[n].Group)
		if n > 0 && bytes+more > maxEntryBytes {
			break
		}
		bytes += more
		n++
	}
	w.waitingBytes -= bytes
	if n == 0 {
		w.inFlight--
		return nil
	}
	batch := w.waiting[:n:n]
	w.lastStart = time.Now()
	w.waiting = slices.Grow(w.waiting[n:], n) // the next batch is likely to be as large
	w.waitingSince = w.lastStart
	return batch
}

// Close rejects all waiting and future groups with ErrNoLeader.
func (w *Writer) Close() {
	w.mu.Lock()
	rejected := w.waiting
	w.waiting = nil
	w.waitingBytes = 0
	w.closed = true
	if w.timer != nil {
		w.timer.Stop()
	}
	w.mu.Unlock()
	for _, w := range rejected {
		w.OnVerdict(Verdict{Err: ErrNoLeader})
	}
}

// mayWait reports whether the group can be delayed for batching, because no client or operator is waiting for
// it.
func mayWait(g event.Group) bool {
	for _, ev := range g.Events {
		switch ev.Kind() {
		case event.KindClaimed, event.KindDelivered, event.KindDeferred, event.KindFailed: // only delivery waits for these
		default:
			return false
		}
	}
	return len(g.Events) > 0
}

// isNewMail reports whether the group submits a new message or a part of one.
func isNewMail(g event.Group) bool {
	if len(g.Events) == 0 {
		return false
	}
	kind := g.Events[0].Kind()
	return kind == event.KindBodyPart || kind == event.KindAccepted
}

// estimateSize returns a generous estimate of the group's encoded size in bytes.
func estimateSize(g event.Group) int {
	n := 256
	for _, ev := range g.Events {
		n += 1024 + 4*len(event.ActionRecipients(ev))
		switch ev := ev.(type) {
		case *event.BodyPart:
			n += len(ev.Content)
		case *event.Accepted:
			n += len(ev.Content)
			for _, r := range ev.Envelope.Recipients {
				n += 32 + len(r.Address.Local) + len(r.Address.Domain) + len(r.Original)
			}
		case *event.Expanded:
			for i := range ev.Children {
				c := &ev.Children[i]
				n += 32 + len(c.Address.Local) + len(c.Address.Domain) + len(c.Original) + len(c.Item)
			}
		case *event.Edited:
			n += 4*len(ev.Drop) + 512*len(ev.Add)
		case *event.Resent:
			n += 4 * len(ev.Recipients)
		case *event.EntrySet:
			n += len(ev.Value)
		case *event.TotalsCopied:
			for i := range ev.Rows {
				n += 64 + len(ev.Rows[i].Application)
			}
		case *event.Audited:
			for i := range ev.Records {
				n += 64 + len(ev.Records[i].Data)
			}
		case *event.Claimed:
			n += 4 * len(ev.Recipients)
		case *event.Delivered:
			n += 4*len(ev.Recipients) + len(ev.Attempt.Reply.Text)
		case *event.Deferred:
			n += 4*len(ev.Recipients) + len(ev.Attempt.Reply.Text)
		case *event.Failed:
			n += 4*len(ev.Recipients) + len(ev.Attempt.Reply.Text)
		}
	}
	return n
}
