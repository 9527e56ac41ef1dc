package leader

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/encryption"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Options holds the dependencies of a Leader. All fields except AwaitExclusive, Admits, Zones and Tracer are required,
// and the functions must be safe for concurrent use.
type Options struct {
	// Self identifies this process in claims.
	Self event.Process
	// Shards commits the leader's entries.
	Shards  batch.Shards
	Members rpc.Members
	Leaders rpc.Leaders
	// AwaitExclusive waits until no leader before term can deliver the shard's mail.
	AwaitExclusive func(ctx context.Context, shard uint16, term uint64) error
	// Admits reports whether a group may enter the log. If not, its result is state.Malformed.
	Admits func(event.Group) bool
	// View opens a view of the local replica, which is empty if there is none.
	View func(shard uint16) View
	// Spawn starts a goroutine, or returns false during shutdown.
	Spawn    func(func()) bool
	Withheld WithheldMessages
	// Zones is nil if a quorum is enough to acknowledge new mail.
	Zones Zones
	// FormatVersion returns the format version that events may use.
	FormatVersion func() int
	Attempts      *AttemptTable
	// Digests caches checksums of content that this node received.
	Digests *content.Digests
	// Keys supplies the encryption keys; nil turns encryption off. Otherwise Crypter is required, and so is
	// SpansZones, which reports whether the cluster has several zones.
	Keys       encryption.Keys
	Crypter    *content.Crypter
	SpansZones func() bool
	// Clock supplies the time, and reports whether it is trusted.
	Clock *clock.Monitor
	// SubmitTimeout, UploadTimeout and HoldInDoubt are described in queue.Options.
	SubmitTimeout, UploadTimeout time.Duration
	HoldInDoubt                  bool
	// HistoryRetention returns the current retention of the history.
	HistoryRetention func() time.Duration
	// ContentRetention returns a shard's current retention for the content of completed messages.
	ContentRetention func(shard uint16) time.Duration
	Counters         Counters
	Log              *slog.Logger
	Tracer           trace.Tracer
}

// WithheldMessages is the set of messages that this process must not claim, because their clients are waiting for a
// reply or were told to retry. unconfirmed.List implements it.
type WithheldMessages interface {
	// Has reports whether the message is in the set. It is safe for concurrent use and does not block.
	Has(id mail.MessageID) bool
}

// View is a read-only view of a shard's replica. One goroutine uses it and then closes it.
type View interface {
	state.Reader
	Close()
}

// Counters holds the metrics that active leaders update.
type Counters struct {
	Claims, InDoubt, Damaged metric.Int64Counter
}

// Leader is the shard's active leader: this node's leadership of one shard in one term. The shard's mail is
// claimed and delivered only through it. Its methods are safe for concurrent use unless documented otherwise.
type Leader struct {
	opt    *Options
	shard  uint16
	term   uint64
	ctx    context.Context // canceled when the leadership ends
	cancel context.CancelFunc

	// writer is the only path into the Raft log. Mail, claims and outcomes share it, which costs 20% less CPU
	// time per message than separate writers.
	writer *batch.Writer

	clock shardClock

	mu      sync.Mutex
	changed chan struct{} // closed by Wake

	arrivals         arrivals
	retries          retryTracker
	zoneWaits        zoneWaitList
	proposedClaims   proposedClaimSet
	orphanResolution orphanResolution
	intactCopies     intactCopies

	quarantine quarantineSet
}

// New returns the active leader for a shard that this node has started to lead.
func New(opt *Options, shard uint16, term uint64) *Leader {
	o := &Leader{opt: opt, shard: shard, term: term, changed: make(chan struct{})}
	o.arrivals.signal = make(chan struct{}, 1)
	o.retries.signal = make(chan struct{}, 1)
	o.retries.operationSignal = make(chan struct{}, 1)
	o.ctx, o.cancel = context.WithCancel(context.Background())
	o.writer = batch.New(8, func() time.Duration { return opt.Shards.RoundTrip(shard) }, opt.Spawn, o.commit)
	return o
}

// End ends the leadership and rejects the groups that are waiting for an entry.
func (l *Leader) End() {
	l.cancel()
	l.writer.Close()
}

// view calls f with a view of the shard's current state.
func (l *Leader) view(f func(state.Reader)) {
	v := l.opt.View(l.shard)
	defer v.Close()
	f(v)
}

// Context returns a context that is canceled when the leadership ends.
func (l *Leader) Context() context.Context { return l.ctx }

// Shard returns the ID of the shard.
func (l *Leader) Shard() uint16 { return l.shard }

// HasDistantReplicas reports whether the replicas are so far apart that a claim may take longer than a delivery. It does not
// block.
func (l *Leader) HasDistantReplicas() bool {
	return l.RoundTrip() >= batch.PipelineRoundTrip
}

// RoundTrip returns the network's round-trip time to a quorum, or 0 if it is unknown. It does not block.
func (l *Leader) RoundTrip() time.Duration { return l.opt.Shards.RoundTrip(l.shard) }

// Term returns the Raft term of this leadership.
func (l *Leader) Term() uint64 { return l.term }

// hasLease reports whether this node still leads the shard in the same term, with a valid lease (PROTOCOL 25).
func (l *Leader) hasLease() bool {
	term, ok := l.opt.Leaders.Term(l.shard)
	return ok && term == l.term && l.ctx.Err() == nil
}

// Changed returns a channel that is closed when the due index may have gained rows, or rows have become due
// earlier. New messages that TakeArrivals returns do not count.
func (l *Leader) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// Wake closes the channel from Changed, so that the delivery scheduler rescans the due index.
func (l *Leader) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.changed = make(chan struct{})
}

// Due returns due messages as state.DueRows does, omitting those that are withheld or being claimed. A message
// whose claim is just being applied may still be listed; claiming it again returns ErrStale.
func (l *Leader) Due(after state.DueRow, until time.Time, limit int) []state.DueRow {
	v := l.opt.View(l.shard)
	defer v.Close()
	var claimable []state.DueRow
	for len(claimable) < limit {
		rows := state.DueRows(v, after, until, limit)
		for _, row := range rows {
			if len(claimable) < limit && !l.isUnclaimable(row.ID) {
				claimable = append(claimable, row)
			}
		}
		if len(rows) < limit {
			break
		}
		after = rows[len(rows)-1]
	}
	return claimable
}

// Message returns a queued message of the shard. Its private fields stay concealed if they cannot be decrypted.
func (l *Leader) Message(id mail.MessageID) (*state.Message, bool) {
	v := l.opt.View(l.shard)
	defer v.Close()
	m, ok := state.Load(v, id)
	if ok && m.Accepted.IsEncrypted() {
		_, _ = content.DecryptPrivateFields(l.opt.keys().Ring(), &m.Accepted) // Open reports the error
	}
	return m, ok
}

// IsUnchanged reports whether a message that was loaded earlier is still up to date for the given recipients. Its
// cost depends on their number, not on the total.
func (l *Leader) IsUnchanged(m *state.Message, recipients []uint32) bool {
	v := l.opt.View(l.shard)
	defer v.Close()
	return state.IsUnchanged(v, m, recipients)
}

// IsDeliverable reports whether a message that was loaded earlier is still deliverable to the recipients: it has not
// been completed or held, they have not been rerouted, and it is not waiting for its cause.
func (l *Leader) IsDeliverable(m *state.Message, recipients []uint32) bool {
	if l.IsReportOfWithheld(m) {
		return false
	}
	v := l.opt.View(l.shard)
	defer v.Close()
	return state.IsDeliverable(v, m, recipients)
}

// ReroutedRecipients returns those of the recipients that an operator has rerouted since the message was loaded.
func (l *Leader) ReroutedRecipients(m *state.Message, recipients []uint32) []uint32 {
	v := l.opt.View(l.shard)
	defer v.Close()
	return state.ReroutedRecipients(v, m, recipients)
}

// Phase returns the delivery status of recipient n of a queued message.
func (l *Leader) Phase(id mail.MessageID, n uint32) (state.Phase, bool) {
	v := l.opt.View(l.shard)
	defer v.Close()
	return state.PhaseOf(v, id, n)
}

// isUnclaimable reports whether the message is being claimed or is withheld from delivery.
func (l *Leader) isUnclaimable(id mail.MessageID) bool {
	return l.proposedClaims.has(id) || l.isWithheld(id)
}

// isWithheld reports whether the message must not be sent, because its client has received or may still receive
// a temporary failure.
func (l *Leader) isWithheld(id mail.MessageID) bool {
	return l.opt.Withheld.Has(id) || (l.opt.Zones != nil && l.zoneWaits.has(id))
}

// IsReportOfWithheld reports whether m is the journal report of a withheld message. Both may still be withdrawn
// (PROTOCOL 53).
func (l *Leader) IsReportOfWithheld(m *state.Message) bool {
	return m.Accepted.Journal && l.isWithheld(m.Accepted.Cause)
}
