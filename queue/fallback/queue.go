package fallback

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/semaphore"

	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
	"quorumta/internal/fileutil"
	"quorumta/internal/timeutil"
	"quorumta/queue"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

const (
	// maxMessages does not apply in survival mode.
	maxMessages = 10_000
	// guaranteedBytes is how much the queue may hold even if that leaves the cluster too little disk space.
	guaranteedBytes = 1e9
	// maxHandovers limits the concurrent handovers to one shard.
	maxHandovers = 16
	// pollInterval is how often the state of the cluster is checked.
	pollInterval = 200 * time.Millisecond
	// The pause between two tries of a message doubles from minRetryDelay to maxRetryDelay.
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
)

// Options configures a Queue. All fields are required, and the functions are called concurrently.
type Options struct {
	FS vfs.FS
	// DataDir is the node's data directory, and SpoolDir buffers large messages while they are received.
	DataDir, SpoolDir string
	// MinFreeBytes is the free disk space that the cluster needs to accept mail. This queue may use nine tenths of it.
	MinFreeBytes uint64
	Cluster      *queue.Queue
	Keys         encryption.Keys
	// FormatVersion returns the cluster's format version.
	FormatVersion func() int
	// Enabled reports whether any listener uses the fallback queue. If not, it serves only survival mode.
	Enabled func() bool
	// CheckEligible returns an error if the node must not handle mail on its own.
	CheckEligible func() error
	// HasQuorum reports whether the node reaches a quorum and has the cluster's configuration.
	HasQuorum func() bool
	// Deliver tries the recipients of a Run once. It reports whether it has expanded aliases instead.
	Deliver func(context.Context, *DeliveryRun) (expanded bool)
	// OnSurvivalEnd is told why survival mode has ended by itself.
	OnSurvivalEnd func(reason string)
	Log           *slog.Logger
	Meter         metric.Meter
}

// Queue is a node's fallback queue. It is safe for concurrent use.
type Queue struct {
	o       Options
	dir     string
	spool   *content.SpoolPool
	crypter *content.Crypter
	// arrivals passes each message to Run. It has room for those that Open finds.
	arrivals chan *message
	// shards has an entry for each shard that has had a message. Run owns the map.
	shards map[uint16]*shard
	// lastContact is when the node last reached a quorum. It is nil if that, and therefore the suspensions, are unknown.
	lastContact atomic.Pointer[time.Time]
	// savedSnapshot is the content of the snapshot file, or nil. saveAfter delays the next write after a failure. Run owns both.
	savedSnapshot *snapshot
	saveAfter     time.Time

	// survival is the content of the survival file, or nil. quorumSince is when the node regained a quorum in survival
	// mode, or zero. Only the goroutine that has filled survivalTurn changes them.
	survival     atomic.Pointer[Survival]
	quorumSince  time.Time
	survivalTurn chan struct{}

	mu       sync.Mutex // guards the fields below
	messages map[*message]bool
	// byIdempotencyKey indexes the messages that have such a key, and encryptedWith counts the encrypted ones.
	byIdempotencyKey map[event.DedupKey]*message
	encryptedWith    map[encryption.KeyID]int
	// unreadable lists the files that could not be loaded. They stay until an operator removes them.
	unreadable []string
	// reservedMessages and reservedBytes cover the messages, including those that are being written.
	reservedMessages int
	reservedBytes    int64
	// storableAt is when updateStorage last succeeded, and storageErr is its latest result.
	storableAt time.Time
	storageErr error
}

// shard is the state of the messages that are destined for one shard, so that they do not wait for another.
type shard struct {
	period    atomic.Pointer[conditionPeriod]
	handovers *semaphore.Weighted
	// parked holds the messages that no goroutine owns. Queue.mu guards it.
	parked []*message
}

// message is a stored message. One goroutine owns it, unless it is parked.
type message struct {
	summary
	// File is nil while the index is unloaded. unloadedPath then names the file.
	*File
	unloadedPath  string
	shard         *shard
	reservedBytes int64
	// rejected holds the recipients that have failed permanently in this process. The cluster tries them again.
	rejected map[uint32]bool
	// pausedUntil is when the message may be transmitted again, after a next hop has deferred its content.
	pausedUntil time.Time
	// tried is set once this process has finished a delivery run, and unwritable once a write has failed.
	tried, unwritable bool
}

// conditions says what can be done with stored mail.
type conditions struct{ mayHandOver, maySend bool }

// conditionPeriod is a time in which the conditions do not change. ctx ends with it.
type conditionPeriod struct {
	conditions
	ctx    context.Context
	cancel context.CancelFunc
}

// Open loads the fallback queue of a data directory, and restores the saved shared entries. It creates no files.
func Open(o Options) (*Queue, error) {
	paths, err := ListFiles(o.FS, o.DataDir)
	if err != nil {
		return nil, err
	}
	q := &Queue{
		o: o, dir: o.FS.PathJoin(o.DataDir, Dir), spool: content.NewSpoolPool(o.SpoolDir), crypter: content.NewCrypter(), storableAt: time.Now(),
		shards: map[uint16]*shard{}, arrivals: make(chan *message, maxMessages+len(paths)), messages: map[*message]bool{},
		byIdempotencyKey: map[event.DedupKey]*message{}, encryptedWith: map[encryption.KeyID]int{}, survivalTurn: make(chan struct{}, 1),
	}
	for _, path := range paths {
		f, err := ReadFile(o.FS, path)
		if err != nil {
			o.Log.Error("a message in the fallback queue is unreadable; repair the file and restart the node, or move the file away", "error", err)
			q.unreadable = append(q.unreadable, path)
			continue
		}
		q.reservedMessages++
		q.reservedBytes += f.size
		q.add(f, f.size)
	}
	q.removeUnfinished()
	q.loadSurvival()
	q.loadSnapshot()
	return q, q.registerMetrics()
}

// Run delivers the stored mail and hands it over until ctx ends.
func (q *Queue) Run(ctx context.Context) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	tick := timeutil.NewAlignedTicker(pollInterval)
	defer tick.Stop()
	storageTick := timeutil.NewAlignedTicker(storageInterval)
	defer storageTick.Stop()
	for {
		select {
		case m := <-q.arrivals:
			m.shard = q.updateShard(ctx, m.id.Shard())
			workers.Go(func() { q.serve(ctx, m) })
		case <-tick.C:
			q.updateSnapshot()
			q.updateSurvival()
			if q.Len() > 0 {
				for id := range q.shards {
					for _, m := range q.takeParked(q.updateShard(ctx, id)) {
						workers.Go(func() { q.serve(ctx, m) })
					}
				}
				q.pruneUnreadable()
			}
		case <-storageTick.C:
			q.updateStorage()
		case <-ctx.Done():
			return nil
		}
	}
}

// Ready returns nil if a message could be stored now, and otherwise intake.ErrUnavailable or intake.ErrDiskFull.
func (q *Queue) Ready() error { return q.checkCapacity(0) }

// checkCapacity is Ready for a message of the given size.
func (q *Queue) checkCapacity(size int64) error {
	err := q.reserve(size)
	if err == nil {
		q.unreserve(size)
	}
	return err
}

// Len returns the number of messages that have not been handed over, including the delivered and the unreadable ones.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.messages) + len(q.unreadable)
}

// AwaitEmpty waits until all messages have been handed over, and reports whether that happened before ctx ended.
func (q *Queue) AwaitEmpty(ctx context.Context) bool {
	for q.Len() > 0 {
		if !timeutil.Sleep(ctx, pollInterval) {
			return false
		}
	}
	return true
}

// KeysInUse returns the encryption keys that the files need.
func (q *Queue) KeysInUse() []encryption.KeyID {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Sorted(maps.Keys(q.encryptedWith))
}

// checkEligible returns an error if the node cannot handle mail on its own, whatever the mode.
func (q *Queue) checkEligible() error {
	if err := q.o.CheckEligible(); err != nil {
		return err
	}
	_, err := q.o.Keys.Active()
	return err
}

// maySend reports whether the node may deliver stored mail itself.
func (q *Queue) maySend() bool {
	if q.survival.Load() != nil {
		return q.checkEligible() == nil
	}
	return q.KnowsSuspensions() && q.checkUsable() == nil
}

// checkUsable returns an error if the node may not accept mail on its own.
func (q *Queue) checkUsable() error {
	if q.IsSurviving() {
		return q.checkEligible()
	}
	if !q.o.Enabled() {
		return errors.New("no listener sets fallback_queue")
	}
	if err := q.checkEligible(); err != nil {
		return err
	}
	if last := q.lastContact.Load(); last != nil && q.o.Cluster.Now().Sub(*last) > maxStaleness {
		return fmt.Errorf("this node has not reached a quorum since %s", last.UTC().Format(time.RFC3339))
	}
	return nil
}

// reserve counts a new message against the limits. The errors are those of Ready.
func (q *Queue) reserve(size int64) error {
	if err := q.checkUsable(); err != nil {
		return errutil.Mark(fmt.Errorf("the fallback queue is unavailable: %w", err), intake.ErrUnavailable)
	}
	usage, err := q.o.FS.GetDiskUsage(q.o.DataDir)
	if err == nil && usage.AvailBytes < q.o.MinFreeBytes/10+uint64(size) {
		return errutil.Mark(errors.New("the disk has no space for the fallback queue"), intake.ErrDiskFull)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	total := q.reservedBytes + size
	// The handover writes the mail to the Raft log and to the shard's state.
	fitsHandover := err == nil && usage.AvailBytes >= q.o.MinFreeBytes+uint64(size+2*total)
	if (q.reservedMessages >= maxMessages && !q.IsSurviving()) || (total >= guaranteedBytes && !fitsHandover) {
		return errutil.Mark(errors.New("the fallback queue is full"), intake.ErrDiskFull)
	}
	q.reservedMessages++
	q.reservedBytes += size
	return nil
}

// unreserve undoes reserve.
func (q *Queue) unreserve(size int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.reservedMessages--
	q.reservedBytes -= size
}

// add passes a stored message to Run. Its reservation changes from the given size to that of the file.
func (q *Queue) add(f *File, reservedBytes int64) {
	m := &message{summary: q.summarize(f), File: f, reservedBytes: f.size, rejected: map[uint32]bool{}}
	m.unloadIfSettled()
	q.mu.Lock()
	q.messages[m] = true
	if m.idempotencyKey != (event.DedupKey{}) {
		q.byIdempotencyKey[m.idempotencyKey] = m
	}
	if m.encryptionKey != 0 {
		q.encryptedWith[m.encryptionKey]++
	}
	q.reservedBytes += f.size - reservedBytes
	q.mu.Unlock()
	q.arrivals <- m
}

// remove forgets a message that has been handed over.
func (q *Queue) remove(m *message) {
	q.unreserve(m.reservedBytes)
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.messages, m)
	delete(q.byIdempotencyKey, m.idempotencyKey)
	q.encryptedWith[m.encryptionKey]--
	if q.encryptedWith[m.encryptionKey] <= 0 {
		delete(q.encryptedWith, m.encryptionKey)
	}
}

// updateShard returns the state of a shard, after starting a new period if its conditions have changed.
func (q *Queue) updateShard(ctx context.Context, id uint16) *shard {
	s := q.shards[id]
	if s == nil {
		s = &shard{handovers: semaphore.NewWeighted(maxHandovers)}
		q.shards[id] = s
	}
	latest := conditions{mayHandOver: q.o.Cluster.CanCommit(id), maySend: q.maySend()}
	if current := s.period.Load(); current != nil && current.conditions == latest {
		return s
	}
	next := &conditionPeriod{conditions: latest}
	next.ctx, next.cancel = context.WithCancel(ctx)
	if previous := s.period.Swap(next); previous != nil {
		previous.cancel()
	}
	return s
}

// serve owns a message until it has been handed over or parked, or ctx ends.
func (q *Queue) serve(ctx context.Context, m *message) {
	for ctx.Err() == nil {
		p := m.shard.period.Load()
		backoff := timeutil.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
		for delay := backoff.Min; p.ctx.Err() == nil; delay = backoff.Next(delay) {
			if p.mayHandOver && q.tryHandOver(ctx, p, m) {
				q.remove(m)
				return
			}
			if p.maySend && m.File != nil && !time.Now().Before(m.pausedUntil) {
				q.deliver(p.ctx, m)
			}
			if !p.mayHandOver && m.unloadIfSettled() {
				q.park(m)
				return
			}
			timeutil.Sleep(p.ctx, delay)
		}
	}
}

// createFile creates a file in the queue's directory, which it creates durably if necessary.
func (q *Queue) createFile(path string) (vfs.File, error) {
	if err := errors.Join(q.o.FS.MkdirAll(q.dir, 0o700), fileutil.SyncDirFS(q.o.FS, q.o.DataDir)); err != nil {
		return nil, err
	}
	return q.o.FS.Create(path, vfs.WriteCategoryUnspecified)
}

// removeUnfinished deletes the files that an earlier process was still writing. A failure only wastes space.
func (q *Queue) removeUnfinished() {
	names, _ := q.o.FS.List(q.dir)
	for _, name := range names {
		if strings.HasSuffix(name, unfinishedSuffix) {
			_ = q.o.FS.Remove(q.o.FS.PathJoin(q.dir, name))
		}
	}
}

// pruneUnreadable stops counting the unreadable files that no longer exist. Only Run changes that list.
func (q *Queue) pruneUnreadable() {
	remaining := slices.DeleteFunc(slices.Clone(q.unreadable), func(path string) bool {
		_, err := q.o.FS.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	})
	q.mu.Lock()
	defer q.mu.Unlock()
	q.unreadable = remaining
}

// oldestAge returns the age of the oldest message, or 0.
func (q *Queue) oldestAge() (age time.Duration) {
	now := q.o.Cluster.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	for m := range q.messages {
		age = max(age, now.Sub(m.storedAt))
	}
	return age
}

// registerMetrics exports the number and the age of the messages.
func (q *Queue) registerMetrics() error {
	_, countErr := q.o.Meter.Int64ObservableGauge("quorumta_queue_fallback_messages",
		metric.WithDescription("Messages in this node's fallback queue, delivered or not, that the cluster does not have yet"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(int64(q.Len()))
			return nil
		}))
	_, ageErr := q.o.Meter.Int64ObservableGauge("quorumta_queue_fallback_age", metric.WithUnit("s"),
		metric.WithDescription("Age of the oldest message in this node's fallback queue"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(int64(q.oldestAge().Seconds()))
			return nil
		}))
	return errors.Join(countErr, ageErr)
}
