package queue

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/attempt"
	"quorumta/queue/call"
	"quorumta/queue/clock"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/notes"
	"quorumta/queue/office"
	"quorumta/queue/permits"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/queue/unsettled"
)

// Why a message is not taken. All of them are the sender's 4yz.
const (
	// ErrUnavailable: no shard takes mail; nothing was proposed (451 4.3.0).
	ErrUnavailable = intake.ErrUnavailable
	// ErrDiskFull: no shard takes mail for want of disk (452 4.3.1).
	ErrDiskFull = intake.ErrDiskFull
	// ErrUnsettled: the message may or may not have been committed, or was
	// abandoned on record (451 4.3.0).
	ErrUnsettled = intake.ErrUnsettled
)

// What else the queue fails with.
var (
	// ErrNotFound: no such message, open or remembered.
	ErrNotFound = office.ErrNotFound
	// ErrStale: the attempt is not the current one or the recipient is closed;
	// no final dot may be sent.
	ErrStale = office.ErrStale
	// ErrNotInOffice: this node does not lead the shard in that term any more;
	// no final dot may be sent.
	ErrNotInOffice = office.ErrNotInOffice
	// ErrDamaged: the stored content does not match its digest.
	ErrDamaged = office.ErrDamaged
	// ErrTooNew: a member of the cluster runs a program that does not know this
	// yet, or the upgrade was not finished.
	ErrTooNew = office.ErrTooNew
	// ErrNoMap: this node has joined, and has not heard yet which shards there
	// are: ask again in a moment.
	ErrNoMap = query.ErrNoMap
	// ErrNoReplica: the nodes that have a shard's replicas do not answer.
	ErrNoReplica = query.ErrNoReplica
)

// Options says how a queue works.
type Options struct {
	// SubmitWait is how long an unknown outcome is asked after; 0 means 30 s.
	SubmitWait time.Duration
	// History is how long ended messages are remembered; less than an hour
	// counts as one, for ids stay refusable that long.
	History time.Duration
	// KeepContent is how long their content is kept, so that they can be sent again; 0: not at all.
	KeepContent time.Duration
	// UploadTimeout is after what time an unfinished upload is swept; 0 means
	// one hour.
	UploadTimeout time.Duration
	// HoldDoubts holds recipients in doubt instead of trying them again.
	HoldDoubts bool
	// SpoolDir keeps the content of large messages until they are
	// acknowledged; "" means the system's directory for temporary files.
	SpoolDir string
	// Unsettled is the file with messages whose clients were told 451 though they may be on
	// record; "": a restart forgets them.
	Unsettled string
	// IndexDir is where this node keeps its index of messages; "": it has none, and searches go
	// through the history.
	IndexDir string
	// Filter compiles the expression of a Selection; nil: none is allowed.
	Filter func(expr string) (func(*state.Message) (bool, error), error)
	// Level is the level of the format of events that the cluster may use: what
	// every member knows, and no more before an upgrade is finished. nil means
	// event.Newest.
	Level func() int
	// Now is the wall clock; nil means time.Now.
	Now func() time.Time
	// Rand is where ids come from, safe for concurrent use; nil means
	// crypto/rand.
	Rand io.Reader
	// Tell hears of all that happens to the messages of the shards that this node leads, and
	// which of them have ended with it; nil: nobody. Of the last moments of a leader that died
	// its heir hears, and may hear what the dead one has heard. It must not wait, and may keep the records,
	// which others read too.
	Tell func(records []state.Record, ended []mail.MessageID)
	// Folded hears of what each entry has recorded in a shard of which this node has a replica; nil:
	// nobody. After a restart it may hear of entries again. The terms are those of Tell.
	Folded func(shard uint16, index uint64, records []state.Record)
	// Log, Tracer and Meter; nil means slog.Default, and none.
	Log    *slog.Logger
	Tracer trace.Tracer
	Meter  metric.Meter
}

// Queue is the queue of a cluster, seen from one node.
type Queue struct {
	node *cluster.Node
	o    Options
	self event.Process

	counters
	members  *members
	attempts *attempt.Table
	digests  content.Digests
	clock    *clock.Watch
	meters   meters
	shards   shards
	offices  *office.Options // what every office works with
	intake   *intake.Intake
	queries  *query.Asker
	shared   // by all nodes

	unsettled *unsettled.List
}

// shared is what the nodes share: the notes that all know, the limits that they divide, and
// which shard knows what was submitted before.
type shared struct {
	notes   *notes.Board
	permits *permits.Node
	homes   homes
}

// counters count up from the start of the process.
type counters struct {
	seq  atomic.Uint64 // for Submitter.Seq
	turn atomic.Uint64 // with which shard place begins
}

// New makes the queue of a node. It must be called before the node's Run, for it gives the
// node the machines that fold the log, and the handlers of calls.
func New(node *cluster.Node, o Options) *Queue { return newQueue(node, node, o) }

func newQueue(node *cluster.Node, w way, o Options) *Queue {
	o = o.withDefaults()
	q := &Queue{
		node:     node,
		o:        o,
		self:     event.Process{Node: node.Name(), Boot: node.Boot()},
		attempts: attempt.NewTable(),
	}
	q.members = &members{way: w, node: node, shards: &q.shards}
	q.shards.open(q, w)
	q.clock = q.newWatch()
	q.meters = newMeters(q) // which may be collected at once
	q.unsettled = q.newUnsettled()
	q.offices = q.newOffices()
	q.intake = q.newIntake()
	q.queries = q.newQueries()
	q.shared = shared{notes: q.newNotes(), permits: q.newPermits(), homes: homes{q: q}}
	node.Host(func(id cluster.ShardID) cluster.Machine { return q.shards.host(id) })
	q.handleCalls()
	return q
}

func (q *Queue) newIntake() *intake.Intake {
	return intake.New(intake.Options{
		Place:         q.place,
		Shards:        &q.shards,
		Draw:          q.draw,
		Submitter:     q.submitter,
		Spawn:         q.shards.spawnContext,
		Clients:       q.unsettled,
		Homes:         &q.homes,
		Digests:       &q.digests,
		Level:         q.o.Level,
		SubmitWait:    q.o.SubmitWait,
		UploadTimeout: q.o.UploadTimeout,
		SpoolDir:      q.o.SpoolDir,
		KeepContent:   q.o.KeepContent > 0,
		Log:           q.o.Log,
		Tracer:        q.o.Tracer,
		Meter:         q.o.Meter,
	})
}

func (q *Queue) newUnsettled() *unsettled.List {
	return unsettled.New(unsettled.Options{
		File:    q.o.Unsettled,
		Shards:  &q.shards,
		Gone:    func(id mail.MessageID) bool { return q.exists(id) != nil },
		Members: q.members,
		Freed:   q.offer,
		Wait:    q.o.SubmitWait,
		Spawn:   q.shards.spawnContext,
		Log:     q.o.Log,
	})
}

func (q *Queue) newQueries() *query.Asker {
	return query.New(query.Options{
		Node:     q.self.Node,
		Members:  q.members,
		Leaders:  q.members,
		Replicas: &q.shards,
		Spawn:    q.shards.spawnContext,
		Now:      q.clock.Now,
		Filter:   q.o.Filter,
		Index:    q.shards.index,
	})
}

func (o Options) withDefaults() Options {
	if o.SubmitWait <= 0 {
		o.SubmitWait = 30 * time.Second
	}
	o.History = max(o.History, time.Hour)
	if o.UploadTimeout <= 0 {
		o.UploadTimeout = time.Hour
	}
	if o.Level == nil {
		o.Level = func() int { return event.Newest }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Rand == nil {
		o.Rand = rand.Reader
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Tracer == nil {
		o.Tracer = tracenoop.NewTracerProvider().Tracer("")
	}
	if o.Meter == nil {
		o.Meter = metricnoop.NewMeterProvider().Meter("")
	}
	return o
}

// handleCalls gives the node the handlers of the calls between queues. Other nodes may run an
// older or a newer program: a name and its encodings may change only with the level of the
// cluster.
func (q *Queue) handleCalls() {
	q.node.Handle(callPropose, q.shards.servePropose)
	q.node.Handle(office.CallContent, q.serveContent)
	q.node.Handle(attempt.Method, call.HandlerOf(q.serveAttempts))
	q.node.Handle(unsettled.Method, call.HandlerOf(q.unsettled.Serve))
	q.node.Handle(unsettled.MethodAwaited, call.HandlerOf(q.unsettled.ServeAwaited))
	q.node.Handle(callResume, call.HandlerOf(q.serveResume))
	q.node.Handle(callClock, call.HandlerOf(q.serveClock))
	q.node.Handle(callFirst, call.HandlerOf(q.homes.serve))
	q.node.Handle(callLed, call.HandlerOf(q.serveTold))
	for _, methods := range []map[string]call.Handler{q.queries.Handlers(), q.notes.Handlers(), q.permits.Handlers()} {
		for method, h := range methods {
			q.node.Handle(method, h)
		}
	}
}

// Run does what the queue has to do by itself until ctx ends: settle the claims of dead nodes,
// delete what is old, compare clocks, keep notes and permits up to date. When it returns, nothing
// of it is running, and the queue takes no more messages.
func (q *Queue) Run(ctx context.Context) error {
	defer q.meters.close()
	if err := q.unsettled.Resume(); err != nil {
		q.o.Log.Error("cannot load the list of messages that got a 451 reply before the restart; they may be delivered twice", "error", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var watch sync.WaitGroup
	watch.Go(func() { q.clock.Run(ctx) })
	watch.Go(func() { q.notes.Run(ctx) })
	watch.Go(func() { q.permits.Run(ctx) })
	if q.shards.index != nil {
		watch.Go(func() { q.shards.index.Run(ctx) })
	}
	err := q.shards.eachOffice(ctx, func(ctx context.Context, o *Office) { o.Run(ctx) })
	watch.Wait()
	q.shards.close()
	return err
}

// Process is this run of this node, as claims name it.
func (q *Queue) Process() event.Process { return q.self }

// Ready says whether a message could be taken now: nil, ErrUnavailable or
// ErrDiskFull. It asks nobody and takes no time.
func (q *Queue) Ready() error {
	_, err := q.place(nil)
	return err
}

// Await is Ready for a client: it waits for a moment where a shard is likely to have a leader soon.
func (q *Queue) Await(ctx context.Context) error {
	_, err := q.intake.Ready(ctx)
	return err
}

// Strain is how long this node's clients wait at present until the queue has their
// messages, once it has read them; 0 where none come.
func (q *Queue) Strain() time.Duration { return q.intake.Strain() }

// Time is the time, whatever this node's clock shows after a jump. What is remembered with it
// can be compared with the time of an office.
func (q *Queue) Time() time.Time { return q.clock.Right() }

// ClockTrusted reports whether this node's clock may decide that time is up:
// Expired and Warned of a node whose clock is off are not recorded.
func (q *Queue) ClockTrusted() bool { return q.clock.Trusted() }

// Submission is what smtp knows of a message beside its content.
type Submission = intake.Submission

// Journal is the report on a message to archives, and Frame what it has around the message.
type (
	Journal = intake.Journal
	Frame   = intake.Frame
)

// Upload is a message on its way in. It is used by one goroutine.
type Upload = intake.Upload

// Begin starts a message. prefix makes header fields from the message's id, which are stored in
// front of what is written. It is called again if the message has to go to another shard, where
// it gets another id. Begin fails with ErrUnavailable or ErrDiskFull. It may be called from any
// number of goroutines.
func (q *Queue) Begin(ctx context.Context, prefix func(mail.MessageID) []byte) (*Upload, error) {
	return q.intake.Begin(ctx, prefix)
}

// MayWish reports whether an envelope may have a wish for TLS (RFC 8689) or a priority (RFC
// 6710). It may when every member of the cluster runs a program that knows them.
func (q *Queue) MayWish() bool {
	wish := &event.Accepted{Envelope: mail.Envelope{RequireTLS: true}}
	return q.mayPropose(event.Group{Events: []event.Event{wish}}) == nil
}

// draw makes a new id for a message of the shard.
func (q *Queue) draw(shard uint16) mail.MessageID {
	var random [5]byte
	if _, err := io.ReadFull(q.o.Rand, random[:]); err != nil {
		panic("queue: cannot read random bytes: " + err.Error())
	}
	return mail.NewMessageID(q.clock.Now(), shard, random)
}

// submitter numbers a submission of this process.
func (q *Queue) submitter() event.Submitter {
	return event.Submitter{Process: q.self, Seq: q.seq.Add(1)}
}
