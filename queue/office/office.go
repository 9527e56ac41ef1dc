package office

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/mail"
	"quorumta/queue/attempt"
	"quorumta/queue/batch"
	"quorumta/queue/call"
	"quorumta/queue/clock"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Options says what an office works with; every field is needed. The functions
// are called from many goroutines.
type Options struct {
	// Self is this process, as claims name it.
	Self event.Process
	// Shards commit the office's entries.
	Shards  batch.Shards
	Members call.Members
	Leaders call.Leaders
	// View opens this node's replica as it is now; it is empty where there is
	// none.
	View func(shard uint16) View
	// Spawn runs a goroutine, or reports false if none may be run any more.
	Spawn     func(func()) bool
	Unsettled Unsettled
	// Zones is nil where new mail counts as soon as a majority has it.
	Zones Zones
	// Level is the level of the format of events that may be used.
	Level    func() int
	Attempts *attempt.Table
	// Digests know content that came in here.
	Digests *content.Digests
	// Clock decides about mail while it can be trusted.
	Clock *clock.Watch
	// SubmitWait, History, UploadTimeout and HoldDoubts are the queue's.
	SubmitWait, History, UploadTimeout time.Duration
	HoldDoubts                         bool
	// KeepContent is for how long a shard keeps the content of ended messages at present.
	KeepContent func(shard uint16) time.Duration
	Counters    Counters
	Log         *slog.Logger
}

// Unsettled are the messages that must not be claimed by this process, because their clients
// wait for an answer or were told to send them again: unsettled.List.
type Unsettled interface {
	// Has reports whether the message is one of them. Any number of goroutines may call it;
	// it never waits.
	Has(id mail.MessageID) bool
}

// View is a replica of a shard at one moment. It is used by one goroutine,
// which closes it.
type View interface {
	state.Reader
	Close()
}

// Counters are what offices count.
type Counters struct {
	Claims, Doubted, Damaged metric.Int64Counter
}

// Office is this node's leadership of one shard in one term. Only through it is the mail of the
// shard claimed and delivered. Its methods may be called from any number of goroutines, unless
// it is said.
type Office struct {
	opt   *Options
	shard uint16
	term  uint64
	ctx   context.Context // ends with the office
	leave context.CancelFunc

	// log is the only way into the log. Mail, claims and outcomes share one writer: that
	// costs a fifth less CPU time for each message than a writer for each of them.
	log *batch.Writer

	clock shardClock

	mu      sync.Mutex
	changed chan struct{} // closed by Wake

	arrivals arrivals
	retried  retried
	afar     afar
	overlay  overlay
	settling settling
	mended   mended
}

// New begins an office, when this node has become the leader of the shard.
func New(opt *Options, shard uint16, term uint64) *Office {
	o := &Office{opt: opt, shard: shard, term: term, changed: make(chan struct{})}
	o.arrivals.bell, o.retried.bell = make(chan struct{}, 1), make(chan struct{}, 1)
	o.retried.operated = make(chan struct{}, 1)
	o.ctx, o.leave = context.WithCancel(context.Background())
	o.log = batch.New(8, func() time.Duration { return opt.Shards.RoundTrip(shard) }, opt.Spawn, o.commit)
	return o
}

// End ends the office, when this node is the leader no more. What waits for an entry is refused.
func (o *Office) End() {
	o.leave()
	o.log.Close()
}

// view gives f the state as it is now.
func (o *Office) view(f func(state.Reader)) {
	v := o.opt.View(o.shard)
	defer v.Close()
	f(v)
}

// Context ends with the office.
func (o *Office) Context() context.Context { return o.ctx }

// Shard is the shard led.
func (o *Office) Shard() uint16 { return o.shard }

// Far reports whether the replicas of the shard are so far apart that a claim may take longer
// than a delivery. It is quick.
func (o *Office) Far() bool { return o.opt.Shards.RoundTrip(o.shard) >= batch.Far }

// Term is the office's term.
func (o *Office) Term() uint64 { return o.term }

// inOffice reports whether the office may act: this node still leads the shard in the same term,
// and its lease runs (PROTOCOL 25).
func (o *Office) inOffice() bool {
	term, ok := o.opt.Leaders.Term(o.shard)
	return ok && term == o.term && o.ctx.Err() == nil
}

// Changed returns a channel that is closed when the due index may have new rows since the call,
// for messages that are due at once or earlier than before. The new messages that Arrivals gives
// do not count.
func (o *Office) Changed() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.changed
}

// Wake closes the channel of Changed, so that those who deliver look at the due index again.
func (o *Office) Wake() {
	o.mu.Lock()
	defer o.mu.Unlock()
	close(o.changed)
	o.changed = make(chan struct{})
}

// Due lists messages of the shard that are due, as state.Due does, without those that are being
// claimed. A message whose claim is folded at this very moment may still be listed; to claim it
// again fails with ErrStale.
func (o *Office) Due(after state.DueRow, until time.Time, limit int) []state.DueRow {
	v := o.opt.View(o.shard)
	defer v.Close()
	var free []state.DueRow
	for len(free) < limit {
		rows := state.Due(v, after, until, limit)
		for _, row := range rows {
			if len(free) < limit && !o.withheld(row.ID) {
				free = append(free, row)
			}
		}
		if len(rows) < limit {
			break
		}
		after = rows[len(rows)-1]
	}
	return free
}

// Message reads an open message of the shard.
func (o *Office) Message(id mail.MessageID) (*state.Message, bool) {
	v := o.opt.View(o.shard)
	defer v.Close()
	return state.Load(v, id)
}

// Same reports whether a message that was read earlier is still right about these of its
// recipients, so that it need not be read again. The cost grows with the number of these
// recipients, not of all that the message has.
func (o *Office) Same(m *state.Message, recipients []uint32) bool {
	v := o.opt.View(o.shard)
	defer v.Close()
	return state.Same(v, m, recipients)
}

// Goes reports whether a message that was read earlier still goes out as it was to then: nobody
// has ended, held or rerouted it since.
func (o *Office) Goes(m *state.Message) bool {
	if o.WaitsForCause(m) {
		return false
	}
	v := o.opt.View(o.shard)
	defer v.Close()
	return state.Goes(v, m)
}

// Phase tells how far a recipient of an open message is: pending, in flight, or closed.
func (o *Office) Phase(id mail.MessageID, n uint32) (state.Phase, bool) {
	v := o.opt.View(o.shard)
	defer v.Close()
	return state.PhaseOf(v, id, n)
}

// withheld reports whether the message must not be claimed by this process.
func (o *Office) withheld(id mail.MessageID) bool {
	return o.overlay.has(id) || o.keptBack(id)
}

// keptBack reports whether it must not go out, since its client may still hear, or has heard,
// that we do not have it.
func (o *Office) keptBack(id mail.MessageID) bool {
	return o.opt.Unsettled.Has(id) || o.opt.Zones != nil && o.afar.has(id)
}

// WaitsForCause reports whether a message is the journal report on one that is kept back: both
// may still be withdrawn (PROTOCOL 53).
func (o *Office) WaitsForCause(m *state.Message) bool {
	return m.Accepted.Journal && o.keptBack(m.Accepted.Cause)
}
