package queue

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"quorumta/cluster"
	"quorumta/internal/encryption"
	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/clock"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/kv"
	"quorumta/queue/leader"
	"quorumta/queue/permits"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/queue/unconfirmed"
)

// Options configures a Queue.
type Options struct {
	// SubmitTimeout is how long a submission with an unknown outcome is retried; 0 means 30 s.
	SubmitTimeout time.Duration
	// Retention returns the current retention periods. nil means the shortest ones.
	Retention func() Retention
	// IsTrustedClient reports whether the relay knows the address of a client that has not authenticated. The failed
	// mail of other clients is evicted first. nil trusts all clients.
	IsTrustedClient func(ip string) bool
	// UploadTimeout is the time after which an unfinished upload is deleted; 0 means one hour.
	UploadTimeout time.Duration
	// HoldInDoubt holds messages with recipients in doubt instead of retrying them.
	HoldInDoubt bool
	// SpoolDir stores the content of large messages until they are acknowledged; "" means the system's
	// temporary directory.
	SpoolDir string
	// UnconfirmedFile is the file that lists messages that may be committed although their clients received 451. If
	// it is "", the list is lost on restart.
	UnconfirmedFile string
	// DecisionsFile is the file in DecisionsFS that keeps the suspensions, routing overrides and suppressions across
	// restarts. If it is "", a restarted node knows only what its replicas have kept until it reaches the leaders.
	DecisionsFS   vfs.FS
	DecisionsFile string
	// IndexDir holds this node's search index. If it is "", searches scan the history.
	IndexDir string
	// CompileFilter compiles the expression of a Selection. If it is nil, expressions are rejected.
	CompileFilter func(expr string) (query.Condition, error)
	// FormatVersion returns the event format version that the cluster may use. It rises only when every member
	// supports it and the upgrade is finished. nil means formatversion.Newest.
	FormatVersion func() int
	// Keys supplies the keys that encrypt content before it is replicated; nil turns encryption off.
	Keys encryption.Keys
	// Now is the wall clock; nil means time.Now.
	Now func() time.Time
	// Rand is the source of random IDs and must be safe for concurrent use; nil means crypto/rand.
	Rand io.Reader
	// OnLeaderRecords, if set, receives the history records of the shards that this node leads, and the messages that
	// they completed. After a leader crashes, its successor reports the last entries, possibly a second time.
	// OnLeaderRecords must not block. It may retain the records, which are shared and read-only.
	OnLeaderRecords func(records []state.Record, ended []mail.MessageID)
	// OnApplied, if set, receives the records of every entry that is applied to a local replica, and its changes to the
	// counts of mail. Entries may be repeated after a restart. The rules for OnLeaderRecords apply.
	OnApplied func(shard uint16, index uint64, records []state.Record, changes []state.Change)
	// OnReleased, if set, is called when a local replica applies the release of held or restored mail. It must not block.
	OnReleased func()
	// A nil Log means slog.Default. A nil Tracer or Meter records nothing.
	Log    *slog.Logger
	Tracer trace.Tracer
	Meter  metric.Meter
}

// Queue is one node's interface to the cluster's mail queue.
type Queue struct {
	node *cluster.Node
	o    Options
	self event.Process

	// These fields are reset when the process starts.
	seq      atomic.Uint64 // for Submitter.Seq
	rotation atomic.Uint64 // rotates the first shard that chooseShard tries

	members       *members
	attempts      *leader.AttemptTable
	digests       content.Digests
	crypter       *content.Crypter
	clock         *clock.Monitor
	meters        meters
	shards        shards
	leaderOptions *leader.Options // shared by all active leaders on this node
	intake        *intake.Intake
	queries       *query.Client
	dispatcher    atomic.Pointer[Dispatcher]
	overdue       overdueFinder

	// These fields hold the cluster-wide services: the key-value store, the shared limits and deduplication.
	kv      *kv.Store
	permits *permits.Node
	owners  ownerShards

	unconfirmed *unconfirmed.List
	stalled     stalledShards
}

// New creates the queue of a node. It must be called before the node's Run, because it registers the state
// machines and the RPC handlers.
func New(node *cluster.Node, o Options) *Queue { return newQueue(node, node, o) }

// newQueue is New with a replaceable transport, for tests.
func newQueue(node *cluster.Node, transport clusterTransport, o Options) *Queue {
	o = o.withDefaults()
	q := &Queue{
		node:     node,
		o:        o,
		self:     event.Process{Node: node.Name(), Boot: node.Boot()},
		attempts: leader.NewAttemptTable(),
		crypter:  content.NewCrypter(),
		stalled:  stalledShards{since: map[uint16]time.Time{}},
	}
	q.members = &members{clusterTransport: transport, node: node, shards: &q.shards}
	q.shards.open(q, transport)
	q.clock = q.newClockMonitor()
	q.meters = newMeters(q) // metrics may be collected from here on
	q.unconfirmed = q.newUnconfirmedList()
	q.leaderOptions = q.newLeaderOptions()
	q.intake = q.newIntake()
	q.queries = q.newQueries()
	q.kv = newKVStore(q)
	q.permits = q.newPermits()
	q.owners = ownerShards{q: q}
	node.Host(func(id cluster.ShardID) cluster.Machine { return q.shards.ensureShard(id) })
	q.registerHandlers()
	return q
}

// newIntake creates the component that accepts new messages.
func (q *Queue) newIntake() *intake.Intake {
	return intake.New(intake.Options{
		ChooseShard:    q.chooseShard,
		Shards:         &q.shards,
		NewID:          q.newMessageID,
		NewSubmitter:   q.nextSubmitter,
		Spawn:          q.shards.spawnContext,
		Replies:        q.unconfirmed,
		OwnerShards:    &q.owners,
		Digests:        &q.digests,
		ActiveKey:      q.activeKey,
		SubmitTimeout:  q.o.SubmitTimeout,
		UploadTimeout:  q.o.UploadTimeout,
		SpoolDir:       q.o.SpoolDir,
		RetainsContent: q.retainsContent,
		Log:            q.o.Log,
		Tracer:         q.o.Tracer,
		Meter:          q.o.Meter,
	})
}

// newUnconfirmedList creates the list of messages whose commit outcome is unknown.
func (q *Queue) newUnconfirmedList() *unconfirmed.List {
	return unconfirmed.New(unconfirmed.Options{
		File:          q.o.UnconfirmedFile,
		Shards:        &q.shards,
		IsShardGone:   func(id mail.MessageID) bool { return q.checkShardExists(id) != nil },
		Members:       q.members,
		OnReleased:    q.offerForDelivery,
		SubmitTimeout: q.o.SubmitTimeout,
		Spawn:         q.shards.spawnContext,
		Log:           q.o.Log,
	})
}

// newQueries creates the component that runs read-only queries across shards.
func (q *Queue) newQueries() *query.Client {
	return query.New(query.Options{
		Node:          q.self.Node,
		Members:       q.members,
		Leaders:       q.members,
		Replicas:      &q.shards,
		Spawn:         q.shards.spawnContext,
		Now:           q.clock.Now,
		CompileFilter: q.o.CompileFilter,
		Locator:       q.newLocator,
		CountImported: q.shards.countImported,
		Index:         q.shards.index,
	})
}

// withDefaults returns the options with unset fields replaced by their defaults.
func (o Options) withDefaults() Options {
	if o.SubmitTimeout <= 0 {
		o.SubmitTimeout = 30 * time.Second
	}
	if o.UploadTimeout <= 0 {
		o.UploadTimeout = time.Hour
	}
	if o.FormatVersion == nil {
		o.FormatVersion = func() int { return formatversion.Newest }
	}
	if o.Keys == nil {
		o.Keys = encryption.FixedKeys{}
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

// registerHandlers registers the queue's RPC handlers with the node. Other nodes may run older or newer
// versions, so a method's name and encoding may change only with the cluster's format version.
func (q *Queue) registerHandlers() {
	callPropose.Handle(q.node, q.shards.servePropose)
	leader.ContentRPC.Handle(q.node, q.serveContent)
	leader.AttemptsRPC.Handle(q.node, q.serveAttempts)
	unconfirmed.RPC.Handle(q.node, q.unconfirmed.Serve)
	unconfirmed.AwaitedRPC.Handle(q.node, q.unconfirmed.ServeAwaited)
	callResume.Handle(q.node, q.serveResume)
	callClock.Handle(q.node, q.serveClock)
	callFindOriginal.Handle(q.node, q.owners.serveFindOriginal)
	callChargedKeys.Handle(q.node, q.serveChargedKeys)
	callAudit.Handle(q.node, q.serveAudit)
	callLedTerm.Handle(q.node, q.serveLedTerm)
	rpc.Register(q.node, q.queries.Handlers(), q.kv.Handlers(), q.permits.Handlers())
}

// Run performs the queue's background work until ctx ends: it resolves the claims of dead nodes, deletes
// expired data, compares clocks, and refreshes shared entries and permits. When it returns, all of that has
// stopped and the queue accepts no more messages.
func (q *Queue) Run(ctx context.Context) error {
	defer q.meters.close()
	if err := q.unconfirmed.Resume(); err != nil {
		q.o.Log.Error("cannot load the list of messages whose commit was unconfirmed before the restart; they may be delivered twice", "error", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var watchers sync.WaitGroup
	watchers.Go(func() { q.clock.Run(ctx) })
	watchers.Go(func() { q.kv.Run(ctx) })
	watchers.Go(func() { q.permits.Run(ctx) })
	watchers.Go(func() { q.reencryptSecrets(ctx) })
	if q.shards.index != nil {
		watchers.Go(func() { q.shards.index.Run(ctx) })
	}
	err := q.shards.runForEachLeader(ctx, q.newLeaderTask())
	watchers.Wait()
	q.shards.close()
	return err
}

// Process returns the identity of this process (node name and boot ID), as recorded in claims.
func (q *Queue) Process() event.Process { return q.self }

// Ready returns nil if a message could be accepted now, and otherwise ErrUnavailable or ErrDiskFull. It uses
// local state only and does not block.
func (q *Queue) Ready() error {
	_, err := q.chooseShard(nil)
	return err
}

// AwaitReady is like Ready, but waits briefly if a shard is likely to have a leader soon.
func (q *Queue) AwaitReady(ctx context.Context) error {
	_, err := q.intake.Ready(ctx)
	return err
}

// CommitLatency returns the current commit latency: how long this node's clients wait after sending a message. It is
// 0 if no mail is arriving.
func (q *Queue) CommitLatency() time.Duration { return q.intake.CommitLatency() }

// congestedLatency is the commit latency, beyond that of the network, above which a node counts as congested.
const congestedLatency = 25 * time.Millisecond

// IsCongested reports whether this node's clients wait so long for commits that background work should yield to them.
func (q *Queue) IsCongested() bool {
	var roundTrip time.Duration
	leaders, _ := q.shards.activeLeaders()
	for _, l := range leaders {
		roundTrip = max(roundTrip, l.RoundTrip())
	}
	// No pause shortens the trips to the leader and to its quorum.
	return q.CommitLatency()-2*roundTrip > congestedLatency
}

// Now returns the current time, corrected for jumps of this node's clock. It is comparable with Leader.Now.
func (q *Queue) Now() time.Time { return q.clock.CorrectedTime() }

// IsClockTrusted reports whether this node's clock is reliable enough to expire mail. If it is not, CommitOutcome does
// not record Expired and Warned events.
func (q *Queue) IsClockTrusted() bool { return q.clock.IsTrusted() }

// Begin starts a new message. prefix builds the header fields that are stored before the content, given the
// message's ID. It is called again if the message moves to another shard and gets a new ID. Begin returns
// ErrUnavailable or ErrDiskFull if no shard accepts mail. It is safe for concurrent use.
//
// If f is not nil and the same message was submitted to any node within the last two hours, Commit returns the first
// ID. A transaction that produces several messages passes f for only one of them. Unless w is nil, the upload outlasts
// an outage for as long as w waits.
func (q *Queue) Begin(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, prefix func(mail.MessageID) []byte) (*intake.Upload, error) {
	return q.intake.Begin(ctx, f, w, prefix)
}

// newMessageID generates an ID for a message of the shard.
func (q *Queue) newMessageID(shard uint16) mail.MessageID {
	var random [5]byte
	if _, err := io.ReadFull(q.o.Rand, random[:]); err != nil {
		panic("queue: cannot read random bytes: " + err.Error())
	}
	return mail.NewMessageID(q.clock.Now(), shard, random)
}

// nextSubmitter returns a unique identity for the next submission of this process.
func (q *Queue) nextSubmitter() event.Submitter {
	return event.Submitter{Process: q.self, Seq: q.seq.Add(1)}
}
