// Package batch puts events into the log of a shard, many at a time. A log entry costs a sync of
// the disk on each replica, so groups of events that come while an entry is under way share the
// next one. If none is under way, new mail begins one at once, for its client waits. No client
// waits for claims and outcomes: they go with new mail, or a few milliseconds later with others
// of their kind. A second entry begins beside the first only when enough waits to fill it.
package batch

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// MostGroups and mostBytes bound an entry that groups share. mostBytes is three parts of
	// large messages: the log takes entries of 1 MiB, and the size of what is not content is
	// estimated.
	MostGroups = 200
	mostBytes  = 3*event.MaxPart + 16<<10
	// mostWaiting bounds the groups that wait for an entry, and mostWaitingBytes the bytes
	// that they take. New mail may use three quarters of that, so that there is always room
	// for the outcomes of mail that is in the queue already.
	mostWaiting      = 16384
	mostWaitingBytes = 32 << 20
	// patience is how long claims and outcomes wait for others to share an entry with. As
	// soon as enough of them wait, they go.
	patience = 5 * time.Millisecond
	enough   = 16
	// Far is from what round trip between the replicas on an entry does not wait until the
	// one before it has ended, but for a part of the way: the eighth. mostFar bounds the
	// entries that are under way then.
	Far       = 2 * time.Millisecond
	partOfWay = 8
	mostFar   = 32
)

// Errors of groups of which nothing was proposed.
var (
	// ErrNotProposed: nothing was proposed; another shard may be asked.
	ErrNotProposed = errors.New("not proposed")
	// ErrNoOffice is an ErrNotProposed: nobody is known to lead the shard.
	ErrNoOffice = fmt.Errorf("%w: the shard has no leader", ErrNotProposed)
	// ErrBusy is an ErrNotProposed: too many groups wait.
	ErrBusy = fmt.Errorf("%w: too many proposals are waiting", ErrNotProposed)
	// ErrRepeats is an ErrNotProposed of a message that the shard has by an earlier submission,
	// which it cannot vouch for yet. The shard may be asked again. Any other would make a second
	// message of it.
	ErrRepeats = fmt.Errorf("%w: the message was already submitted but has not been replicated to a second zone yet", ErrNotProposed)
)

// Verdict is what became of a proposed group. If Err is ErrNotProposed, nothing was proposed.
// With any other Err nobody knows whether the group will be on record (PROTOCOL 19).
type Verdict struct {
	Result state.Result
	Err    error
}

// Definite reports whether it is certain what is on record. It is not after an error, nor if the
// group was committed in another term than it was made for: then it may be proposed again.
func (v Verdict) Definite() bool { return v.Err == nil && v.Result != state.Late }

// NotProposed reports whether nothing was proposed.
func (v Verdict) NotProposed() bool { return errors.Is(v.Err, ErrNotProposed) }

// Error says why the group was not taken, for a line of text.
func (v Verdict) Error() error {
	if v.Err != nil {
		return v.Err
	}
	return fmt.Errorf("rejected by the shard with result %d", v.Result)
}

// Waiting is a group that waits for an entry. Settled is called once with the verdict, from any
// goroutine, and must not wait for anything.
type Waiting struct {
	Group   event.Group
	Settled func(Verdict)
	// Span is the trace of whoever waits for the group; zero if there is none.
	Span trace.SpanContext
}

// Writer collects the groups of an office, and hands those that share an entry to its commit. Its
// methods are safe for concurrent use.
type Writer struct {
	atOnce    int
	roundTrip func() time.Duration
	spawn     func(func()) bool
	commit    func([]Waiting) // of the office: office/commit.go

	mu      sync.Mutex
	waiting []Waiting
	bytes   int       // of the groups that wait, about
	since   time.Time // when the first of them came
	writing int       // entries under way
	begun   time.Time // when the newest of them began
	// timer begins an entry at due for what has waited long enough. due is zero while it does
	// not run.
	timer  *time.Timer
	due    time.Time
	closed bool
}

// New makes a writer. commit is called from as many goroutines as atOnce says, and from more
// while roundTrip says that the other replicas are far away. It makes one entry of the groups
// that it gets, and calls Settled of each, at the latest when what a group still waits for is
// decided: that holds up no other entry. The groups stay in order within an entry, but entries
// under way together may overtake each other. spawn runs a goroutine, or reports false if none may
// be run any more.
func New(atOnce int, roundTrip func() time.Duration, spawn func(func()) bool, commit func([]Waiting)) *Writer {
	return &Writer{atOnce: atOnce, roundTrip: roundTrip, spawn: spawn, commit: commit}
}

// Add has the group go into the log. settled is called with the verdict, possibly at once.
func (w *Writer) Add(g event.Group, settled func(Verdict)) {
	if err := w.Enqueue(Waiting{Group: g, Settled: settled}); err != nil {
		settled(Verdict{Err: err})
	}
}

// Enqueue is Add for a caller that wants an error at once if the group is refused. Settled is not
// called then.
func (w *Writer) Enqueue(g Waiting) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return ErrNoOffice
	}
	bytes := weight(g.Group)
	groups, heavy := mostWaiting, mostWaitingBytes
	if isNewMail(g.Group) {
		groups, heavy = groups/4*3, heavy/4*3
	}
	if len(w.waiting) >= groups || w.bytes+bytes > heavy {
		return ErrBusy
	}
	if len(w.waiting) == 0 {
		w.since = time.Now()
	}
	w.waiting = append(w.waiting, g)
	w.bytes += bytes
	if !w.startLocked() {
		w.waiting, w.bytes = w.waiting[:len(w.waiting)-1], w.bytes-bytes
		return ErrNoOffice
	}
	return nil
}

// startLocked begins an entry if one may begin now. It reports false if no goroutine can be
// started any more, so that what waits would wait for ever.
func (w *Writer) startLocked() bool {
	way, most := w.roundTrip(), w.atOnce
	if way >= Far {
		most = max(most, mostFar)
	}
	if w.writing > 0 && (w.writing >= most || way < Far && !w.fullLocked()) {
		return true
	}
	if rest := w.restLocked(w.writing, way); rest > 0 {
		w.timeLocked(rest)
		return true
	}
	if !w.spawn(w.write) {
		return false
	}
	w.writing++
	return true
}

// fullLocked reports whether enough waits to fill an entry.
func (w *Writer) fullLocked() bool { return len(w.waiting) >= MostGroups || w.bytes >= mostBytes/2 }

// restLocked is how long the groups that wait still do so, for others to share an entry with,
// where so many entries are under way.
func (w *Writer) restLocked(others int, way time.Duration) time.Duration {
	var rest time.Duration
	if others > 0 && way >= Far && !w.fullLocked() {
		rest = way/partOfWay - time.Since(w.begun)
	}
	if (others == 0 || way >= Far) && w.mayWaitLocked() {
		rest = max(rest, patience-time.Since(w.since))
	}
	return rest
}

// mayWaitLocked reports whether all groups that wait can do so a little longer.
func (w *Writer) mayWaitLocked() bool {
	return len(w.waiting) < enough && time.Since(w.since) < patience &&
		!slices.ContainsFunc(w.waiting, func(g Waiting) bool { return !mayWait(g.Group) })
}

// timeLocked has an entry begin after rest, if none does so before.
func (w *Writer) timeLocked(rest time.Duration) {
	due := time.Now().Add(rest)
	if !w.due.IsZero() && !due.Before(w.due) {
		return
	}
	w.due = due
	if w.timer == nil {
		w.timer = time.AfterFunc(rest, w.start)
		return
	}
	w.timer.Reset(rest)
}

// start is called by the timer, and begins an entry.
func (w *Writer) start() {
	w.mu.Lock()
	w.due = time.Time{}
	ok := w.closed || len(w.waiting) == 0 || w.startLocked()
	w.mu.Unlock()
	if !ok {
		w.Close()
	}
}

// write proposes entries until no group waits.
func (w *Writer) write() {
	for {
		batch := w.take()
		if len(batch) == 0 {
			return
		}
		w.commit(batch)
	}
}

// take returns the groups of the next entry, in order. If there are none, or they can wait for
// others, the goroutine that called it ends.
func (w *Writer) take() []Waiting {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.waiting) > 0 {
		if rest := w.restLocked(w.writing-1, w.roundTrip()); rest > 0 {
			w.timeLocked(rest)
			w.writing--
			return nil
		}
	}
	n, bytes := 0, 0
	for n < len(w.waiting) && n < MostGroups {
		more := weight(w.waiting[n].Group)
		if n > 0 && bytes+more > mostBytes {
			break
		}
		bytes += more
		n++
	}
	w.bytes -= bytes
	if n == 0 {
		w.writing--
		return nil
	}
	batch := w.waiting[:n:n]
	w.begun = time.Now()
	w.waiting, w.since = w.waiting[n:], w.begun
	return batch
}

// Close refuses the groups that wait, and all that come later, with ErrNoOffice.
func (w *Writer) Close() {
	w.mu.Lock()
	left := w.waiting
	w.waiting, w.bytes, w.closed = nil, 0, true
	if w.timer != nil {
		w.timer.Stop()
	}
	w.mu.Unlock()
	for _, w := range left {
		w.Settled(Verdict{Err: ErrNoOffice})
	}
}

// mayWait reports whether nobody waits for the group: neither a client, nor
// an operator.
func mayWait(g event.Group) bool {
	for _, ev := range g.Events {
		switch ev.Kind() {
		case event.KindClaimed, event.KindDelivered, event.KindDeferred, event.KindFailed:
		default:
			return false
		}
	}
	return len(g.Events) > 0
}

// isNewMail reports whether the group brings mail in from outside.
func isNewMail(g event.Group) bool {
	if len(g.Events) == 0 {
		return false
	}
	kind := g.Events[0].Kind()
	return kind == event.KindBodyPart || kind == event.KindAccepted
}

// weight is about how many bytes a group takes in an entry at most.
func weight(g event.Group) int {
	n := 256
	for _, ev := range g.Events {
		n += 1024
		switch ev := ev.(type) {
		case *event.BodyPart:
			n += len(ev.Content)
		case *event.Accepted:
			n += len(ev.Content)
			for _, r := range ev.Envelope.Recipients {
				n += 32 + len(r.Address.Local) + len(r.Address.Domain) + len(r.Original)
			}
		case *event.Noted:
			n += len(ev.Value)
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
