package audit

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// commitWait is how long an action waits for the replication of its record, and retryPause how soon it tries
	// again meanwhile.
	commitWait = time.Second
	retryPause = 50 * time.Millisecond
	// sendInterval is how often waiting records are sent, and sendTimeout limits one round.
	sendInterval = time.Second
	sendTimeout  = 5 * time.Second
	// maxBatch is the maximum number of records in one event. That many of the largest fit into a log entry.
	maxBatch = 16
	// maintenanceInterval is how often the file is rewritten and the retention limits are applied.
	maintenanceInterval = 5 * time.Second
)

// Queue is the part of *queue.Queue that a Trail uses, where its methods are documented.
type Queue interface {
	AppendAudit(ctx context.Context, records []event.AuditRecord, drop event.AuditRange) error
	ReadAudit(ctx context.Context, query state.AuditQuery) (state.AuditPage, error)
	ViewAudit(f func(r state.Reader, isLeader bool)) error
	AuditEpoch() uint32

	// Shared entries hold the records that have not been migrated.
	DeleteEntry(ctx context.Context, key, by, reason string) error
	EachEntry(prefix string, f func(key, value string, until time.Time))

	Now() time.Time
	IsClockTrusted() bool
}

// Options configures a Trail.
type Options struct {
	Node  string
	Queue Queue
	// File stores the records that wait for replication. If it is "", they are lost on restart.
	File string
	// Retention returns the current limits. If it is nil, records are never deleted.
	Retention func() Retention
	// Witnesses returns the responsive witnesses, and Call sends them RPCs. Both may be nil.
	Witnesses func() []string
	Call      rpc.CallFunc
	Log       *slog.Logger
}

// Trail is one node's access to the cluster's audit log. It is safe for concurrent use.
type Trail struct {
	o      Options
	outbox *outbox
	// sendSlot is a semaphore for replicate. wake is signaled when there is a new record.
	sendSlot, wake chan struct{}
	// lastLoss is the time of the newest known loss, in Unix seconds.
	lastLoss atomic.Int64
	// saveFailed is set while the file cannot be written.
	saveFailed atomic.Bool
}

// New returns a node's Trail, with the records that were waiting when the node stopped.
func New(o Options) *Trail {
	t := &Trail{o: o, outbox: newOutbox(o.File), sendSlot: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	if loss := t.outbox.load(o.File); loss != nil {
		t.Submit(*loss)
	}
	return t
}

// Submit records a request on this node's disk, filling in its time and node. Run replicates it.
func (t *Trail) Submit(r Record) { t.submit(r) }

// SubmitFirst is Submit, and reports whether the request is the first of its group.
func (t *Trail) SubmitFirst(r Record) bool { return t.submit(r) != nil }

// submit is Submit, and returns the request's own entry, or nil if it has none.
func (t *Trail) submit(r Record) *entry {
	r.fillDefaults(t.o.Node, t.o.Queue.Now())
	e := t.outbox.add(r)
	t.saveAndWake()
	return e
}

// SubmitOnce is Submit for something that happens with every request, such as authentication by certificate. It
// ignores repetitions for an hour.
func (t *Trail) SubmitOnce(r Record) {
	r.fillDefaults(t.o.Node, t.o.Queue.Now())
	if t.outbox.addOnce(r) {
		t.saveAndWake()
	}
}

// Add is like Submit, but waits briefly until the record has been replicated, so that it survives the loss of this
// node.
func (t *Trail) Add(ctx context.Context, r Record) {
	r.batch, _ = ctx.Value(batchKey{}).(string)
	e := t.submit(r)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitWait)
	defer cancel()
	for e != nil {
		t.replicate(ctx)
		if t.outbox.isReplicated(e) || !timeutil.Sleep(ctx, retryPause) {
			return
		}
	}
}

// batchKey is the context key of a batch's ID.
type batchKey struct{}

// Batch returns a context in which Add puts actions that differ only in their message into one record, up to
// maxBurst of them. The record is saved as it grows, and end replicates it.
func (t *Trail) Batch(ctx context.Context) (batch context.Context, end func()) {
	id := rand.Text()
	return context.WithValue(ctx, batchKey{}, id), func() {
		t.outbox.endBatch(id)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitWait)
		defer cancel()
		t.replicate(ctx)
	}
}

// saveAndWake saves the new records and tells Run about them.
func (t *Trail) saveAndWake() {
	t.save(false)
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// save writes the outbox to the disk. A failure does not fail the request, because operators need access to a node
// whose disk is full.
func (t *Trail) save(rewrite bool) {
	err := t.outbox.save(rewrite)
	if err != nil && !t.saveFailed.Swap(true) {
		t.o.Log.Error("cannot save audit records on this node's disk; they are in memory until they have been replicated", "error", err)
	}
	if err == nil && rewrite {
		t.saveFailed.Store(false)
	}
}

// Run replicates the records and applies the retention limits until ctx ends.
func (t *Trail) Run(ctx context.Context) error {
	var maintenance sync.WaitGroup
	maintenance.Go(func() {
		for ok := true; ok; ok = timeutil.Sleep(ctx, maintenanceInterval) {
			t.outbox.evictEndedGroups()
			t.save(true)
			t.maintain(ctx)
		}
	})
	tick := timeutil.NewAlignedTicker(sendInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		roundCtx, cancel := context.WithTimeout(ctx, sendTimeout)
		t.replicate(roundCtx)
		cancel()
		select {
		case <-ctx.Done():
		case <-t.wake:
		case <-tick.C:
		}
	}
	maintenance.Wait()
	t.stop(context.WithoutCancel(ctx))
	return nil
}

// stop ends all groups and tries to replicate their records, since the node may never start again.
func (t *Trail) stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, commitWait)
	defer cancel()
	t.outbox.endGroups()
	t.replicate(ctx)
	if err := t.outbox.save(true); err != nil {
		for _, r := range t.outbox.records() {
			t.o.Log.Error("failed to write audit record; the action is recorded only in this node's log", "act", string(r.encode()), "error", err)
		}
	}
}

// replicate sends the records that are ready, until that fails or ctx ends. The rest stay in the outbox.
func (t *Trail) replicate(ctx context.Context) {
	select {
	case t.sendSlot <- struct{}{}:
		defer func() { <-t.sendSlot }()
	case <-ctx.Done():
		return
	}
	if t.outbox.hasLoss() {
		t.recordLoss(t.o.Queue.Now())
	}
	for {
		batch := t.outbox.readyEntries(maxBatch)
		var records []event.AuditRecord
		for _, e := range batch {
			records = append(records, e.record.toEvent())
		}
		if len(batch) == 0 || t.o.Queue.AppendAudit(ctx, records, event.AuditRange{}) != nil {
			return
		}
		t.outbox.remove(batch...)
	}
}
