package intake

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/spool"
)

// Refusal is why a message is not taken. All of them are the sender's 4yz.
type Refusal string

// Error implements error.
func (r Refusal) Error() string { return string(r) }

// The refusals.
const (
	// ErrUnavailable: no shard takes mail; nothing was proposed (451 4.3.0).
	ErrUnavailable Refusal = "no shard is accepting mail"
	// ErrDiskFull: no shard takes mail for want of disk (452 4.3.1).
	ErrDiskFull Refusal = "no shard has enough free disk space to accept mail"
	// ErrUnsettled: the message may or may not have been committed, or was
	// abandoned on record (451 4.3.0).
	ErrUnsettled Refusal = "it is unknown whether the message was committed"
	// ErrTreatments: what rules say of its recipients cannot be kept (451 4.3.0).
	ErrTreatments Refusal = "cannot store the policy actions for the recipients"
	// ErrJournal: the message needs a journal report, and none can be made (451 4.3.0).
	ErrJournal Refusal = "cannot store the journal report"
)

// Options says how messages are taken in. Every field is needed. The functions are called from
// many goroutines.
type Options struct {
	// Place chooses a shard that takes mail, and one of those to be avoided only if there
	// is no other. It fails with ErrUnavailable or ErrDiskFull.
	Place func(avoid map[uint16]bool) (uint16, error)
	// Shards have what comes in put on record.
	Shards batch.Shards
	// Draw makes a new id for a message of the shard, and Submitter a new number for a
	// submission.
	Draw      func(shard uint16) mail.MessageID
	Submitter func() event.Submitter
	// Spawn runs a goroutine that may outlive the upload, or reports false if none may be
	// run any more. Its context ends with the queue.
	Spawn   func(func(context.Context)) bool
	Clients Clients
	Homes   Homes
	// Digests remember content that has come in here. Level is the level of the format of
	// events that may be used.
	Digests *content.Digests
	Level   func() int

	SubmitWait    time.Duration
	UploadTimeout time.Duration
	// SpoolDir is where large messages are kept meanwhile; "": the system's.
	SpoolDir string
	// KeepContent has the content of messages stay when they have ended, once all members know that.
	KeepContent bool
	Log         *slog.Logger
	Tracer      trace.Tracer
	Meter       metric.Meter
}

// Clients are told how the clients of this node are answered, so that no message goes out that
// its client sends again: unsettled.List. Any number of goroutines may call the methods;
// none waits.
type Clients interface {
	// Await is told of a message before it is proposed. The function that it returns is
	// called once the client can be answered.
	Await(id mail.MessageID) (decided func())
	// Keep is told, before that, of a message whose client is told 451 though nobody knows
	// what becomes of the message.
	Keep(a *event.Accepted)
}

// Intake takes messages in.
type Intake struct {
	o      Options
	meters meters
	rooms  rooms // for parts
	whole  rooms // for messages that come whole: they do not wait behind the parts of large ones
	spool  *spool.Room
	blocks blocks
	strain strain
	outage outage
}

// New makes an intake.
func New(o Options) *Intake {
	return &Intake{o: o, meters: newMeters(o), spool: spool.NewRoom(o.SpoolDir)}
}

// meters are the intake's instruments.
type meters struct {
	accepted, repeated, moved, unsettled metric.Int64Counter
	duration                             metric.Float64Histogram
}

// newMeters makes the instruments. One that the exporter refuses counts
// nothing; mail goes on.
func newMeters(o Options) meters {
	var x meters
	var errs [5]error
	x.accepted, errs[0] = o.Meter.Int64Counter("quorumta_queue_accepted",
		metric.WithDescription("Messages accepted by this node"))
	x.moved, errs[1] = o.Meter.Int64Counter("quorumta_queue_moved",
		metric.WithDescription("Inbound messages that were moved to another shard before they were committed"))
	x.unsettled, errs[2] = o.Meter.Int64Counter("quorumta_queue_unsettled",
		metric.WithDescription("Messages that got a 451 reply although they may have been committed"))
	x.duration, errs[3] = o.Meter.Float64Histogram("quorumta_queue_submit_duration", metric.WithUnit("s"),
		metric.WithDescription("Histogram: time from the start of a message until it is committed or rejected; by verdict"))
	x.repeated, errs[4] = o.Meter.Int64Counter("quorumta_queue_repeated",
		metric.WithDescription("Resubmitted messages that were deduplicated"))
	if err := errors.Join(errs[:]...); err != nil {
		o.Log.Warn("failed to register some inbound queue metrics", "error", err)
		return x
	}
	for _, c := range []metric.Int64Counter{x.accepted, x.repeated, x.moved, x.unsettled} {
		c.Add(context.Background(), 0) // the first event must be seen to be one
	}
	return x
}

// submitted counts the verdict on an upload.
func (x *meters) submitted(ctx context.Context, took time.Duration, err error) {
	verdict := "failed"
	switch {
	case err == nil:
		verdict = "accepted"
	case errors.Is(err, context.Canceled):
		verdict = "aborted"
	case errors.Is(err, ErrUnsettled):
		verdict = "unsettled"
	case errors.Is(err, ErrDiskFull):
		verdict = "disk_full"
	case errors.Is(err, ErrUnavailable):
		verdict = "unavailable"
	}
	x.duration.Record(ctx, took.Seconds(), metric.WithAttributes(attribute.String("verdict", verdict)))
}
