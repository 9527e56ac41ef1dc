package intake

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/content"
	"quorumta/queue/event"
)

// RejectionError is a reason why a message is not accepted. All of them produce a 4xx reply.
type RejectionError string

// Error implements error.
func (r RejectionError) Error() string { return string(r) }

// The refusals.
const (
	// ErrUnavailable means that no shard accepts mail; nothing was proposed (451 4.3.0).
	ErrUnavailable RejectionError = "the queue is unavailable"
	// ErrDiskFull means that no shard has enough disk space (452 4.3.1).
	ErrDiskFull RejectionError = "no shard has enough free disk space to accept mail"
	// ErrCommitUnknown means that the commit outcome is unknown, or the message was recorded as abandoned (451
	// 4.3.0).
	ErrCommitUnknown RejectionError = "it is unknown whether the message was committed"
	// ErrPolicyActions means that the per-recipient policy actions cannot be stored (451 4.3.0).
	ErrPolicyActions RejectionError = "cannot store the policy actions for the recipients"
	// ErrJournal means that a required journal report cannot be created (451 4.3.0).
	ErrJournal RejectionError = "cannot store the journal report"
)

// Options configures an Intake. Every field is required, and the functions must be safe for concurrent use.
type Options struct {
	// ChooseShard chooses a shard that accepts mail, using those in avoid only as a last resort. It fails with
	// ErrUnavailable or ErrDiskFull.
	ChooseShard func(avoid map[uint16]bool) (uint16, error)
	// Shards commits the events.
	Shards batch.Shards
	// NewID generates a message ID for the shard, and NewSubmitter a unique submission identity.
	NewID        func(shard uint16) mail.MessageID
	NewSubmitter func() event.Submitter
	// Spawn starts a goroutine whose context ends with the queue, or returns false during shutdown.
	Spawn       func(func(context.Context)) bool
	Replies     ReplyTracker
	OwnerShards OwnerShards
	// Digests caches checksums of received content.
	Digests *content.Digests
	// ActiveKey returns the encryption key for new content, or nil. A nil function means that there is none.
	ActiveKey func() (*encryption.Key, error)

	SubmitTimeout time.Duration
	UploadTimeout time.Duration
	// SpoolDir buffers large messages; "" means the system's temporary directory.
	SpoolDir string
	// RetainsContent reports whether the content of a new message is retained after its completion, if the format
	// version allows it. nil means never.
	RetainsContent func() bool
	Log            *slog.Logger
	Tracer         trace.Tracer
	Meter          metric.Meter
}

// ReplyTracker tracks the replies to this node's clients, so that a message is not sent while its client may
// resubmit it. unconfirmed.List implements it. It is safe for concurrent use.
type ReplyTracker interface {
	// TrackPending is called before a message is proposed. Call decided once the reply is known.
	TrackPending(id mail.MessageID) (decided func())
	// WithholdUnconfirmed is called, before decided, if the submission is given up while the commit outcome is unknown.
	WithholdUnconfirmed(a *event.Accepted)
}

// Intake accepts new messages into the queue.
type Intake struct {
	o              Options
	meters         meters
	partLimiter    inFlightLimiter // for parts
	messageLimiter inFlightLimiter // for single-part messages, so that they do not wait behind large ones
	spool          *content.SpoolPool
	buffers        bufferPool
	latency        commitLatency
	outage         outage
}

// New returns an Intake with the given options.
func New(o Options) *Intake {
	return &Intake{o: o, meters: newMeters(o), spool: content.NewSpoolPool(o.SpoolDir)}
}

// meters are the intake's instruments.
type meters struct {
	accepted, repeated, moved, unconfirmed metric.Int64Counter
	duration                               metric.Float64Histogram
	// acceptedLabel is the usual verdict of duration, built once.
	acceptedLabel []metric.RecordOption
}

// newMeters creates the metric instruments. A failure is logged and does not stop mail.
func newMeters(o Options) meters {
	x := meters{acceptedLabel: []metric.RecordOption{metric.WithAttributes(attribute.String("verdict", "accepted"))}}
	var errs [5]error
	x.accepted, errs[0] = o.Meter.Int64Counter("quorumta_queue_accepted",
		metric.WithDescription("Messages accepted by this node"))
	x.moved, errs[1] = o.Meter.Int64Counter("quorumta_queue_moved",
		metric.WithDescription("Inbound messages that were moved to another shard before they were committed"))
	x.unconfirmed, errs[2] = o.Meter.Int64Counter("quorumta_queue_unsettled",
		metric.WithDescription("Messages whose commit could not be confirmed, so that they may be delivered twice"))
	x.duration, errs[3] = o.Meter.Float64Histogram("quorumta_queue_submit_duration", metric.WithUnit("s"),
		metric.WithDescription("Histogram: time from the start of a message until it is committed or rejected; by verdict"))
	x.repeated, errs[4] = o.Meter.Int64Counter("quorumta_queue_repeated",
		metric.WithDescription("Resubmitted messages that were deduplicated"))
	if err := errors.Join(errs[:]...); err != nil {
		o.Log.Warn("failed to register some inbound queue metrics", "error", err)
		return x
	}
	for _, c := range []metric.Int64Counter{x.accepted, x.repeated, x.moved, x.unconfirmed} {
		c.Add(context.Background(), 0) // export 0, so that the first event shows as an increase
	}
	return x
}

// observeSubmission records the duration and result of an upload.
func (m *meters) observeSubmission(ctx context.Context, elapsed time.Duration, err error) {
	if err == nil {
		m.duration.Record(ctx, elapsed.Seconds(), m.acceptedLabel...)
		return
	}
	verdict := "failed"
	switch {
	case errors.Is(err, context.Canceled):
		verdict = "aborted"
	case errors.Is(err, ErrCommitUnknown):
		verdict = "unsettled"
	case errors.Is(err, ErrDiskFull):
		verdict = "disk_full"
	case errors.Is(err, ErrUnavailable):
		verdict = "unavailable"
	}
	m.duration.Record(ctx, elapsed.Seconds(), metric.WithAttributes(attribute.String("verdict", verdict)))
}
