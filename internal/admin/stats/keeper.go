package stats

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"quorumta/internal/system/panics"
	"quorumta/queue/call"
	"quorumta/queue/state"
)

// Options configures a Keeper. All fields are required, and the functions must be safe for concurrent use.
type Options struct {
	// Dir is a directory for the Keeper's exclusive use. Process uniquely identifies this run of the node.
	Dir     string
	Process uint64
	// Shards lists the shards with a local replica. View calls f with the state of one of them.
	Shards func() []uint16
	View   func(shard uint16, f func(state.Reader)) error
	// Others lists the other live members, and Call sends an RPC to one.
	Others func() []string
	Call   call.Func
	Now    func() time.Time
	Log    *slog.Logger
}

const (
	// countEvery is how often applied records are counted, and saveEvery how often files are written.
	countEvery = 500 * time.Millisecond
	saveEvery  = 30 * time.Second
	// maxWaiting limits the records waiting to be counted. Further records are dropped here and counted by
	// other replicas.
	maxWaiting = 128 << 10
)

// Keeper maintains one node's copy of the cluster's statistics. Its methods are safe for concurrent use.
type Keeper struct {
	o     Options
	store *store
	live  *live
	// loaded is closed once the files have been loaded.
	loaded chan struct{}

	// mu guards applied and waiting. Hold it only briefly, because applying mail blocks on it.
	mu      sync.Mutex
	applied map[uint16][]entry
	waiting int

	refusing sync.Mutex        // guards refused
	refused  map[int64]*bucket // by minute

	counting sync.Mutex // guards counter
	counter  counter
	adding   sync.Mutex // held while hours are summed
}

// New returns a Keeper. Its files are not loaded until Run.
func New(o Options) *Keeper {
	s := newStore(o.Dir)
	return &Keeper{o: o, store: s, live: newLive(), counter: counter{store: s}, loaded: make(chan struct{}), applied: map[uint16][]entry{}, refused: map[int64]*bucket{}}
}

// Folded queues the records of an applied log entry for counting. They are read later, and are not modified.
func (k *Keeper) Folded(shard uint16, index uint64, records []state.Record) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.waiting < maxWaiting {
		k.waiting += len(records)
		k.applied[shard] = append(k.applied[shard], entry{index, records})
	}
}

// Refused counts one rejection, for all mail and under each nonempty name.
func (k *Keeper) Refused(names ...Name) {
	now := k.o.Now()
	minute := minuteOf(now)
	k.live.refused(k.o.Process, now.Unix())
	k.refusing.Lock()
	defer k.refusing.Unlock()
	s := k.refused[minute]
	if s == nil {
		s = new(bucket)
		k.refused[minute] = s
	}
	s.weight++
	s.row(Name{})[Refused]++
	for _, n := range names {
		if n.Text != "" {
			s.row(n)[Refused]++
		}
	}
}

// Run counts, samples, saves and copies statistics until ctx is done. It always returns nil: if the files are
// unusable, it continues in memory.
func (k *Keeper) Run(ctx context.Context) error {
	err := k.store.load()
	close(k.loaded)
	if err != nil {
		k.o.Log.Warn("failed to read chart statistics; copying them from other nodes", "error", err)
	}
	var all sync.WaitGroup
	for name, f := range map[string]func(context.Context){"sampling": k.sampleLoop, "copying": k.copyLoop, "saving": k.saveLoop, "counting": k.countLoop} {
		all.Go(func() {
			for panics.Try(k.o.Log, name+" chart statistics", func() { f(ctx) }) != nil && pause(ctx, time.Minute) {
			}
		})
	}
	all.Wait()
	if err := k.save(); err != nil {
		k.o.Log.Warn("failed to save the latest chart statistics", "error", err)
	}
	return nil
}

// countLoop counts the queued records every countEvery until ctx is done.
func (k *Keeper) countLoop(ctx context.Context) {
	for pause(ctx, countEvery) {
		k.countPending(false)
	}
}

// countPending counts the records queued by Folded. With flush, it also saves all counts to the store.
func (k *Keeper) countPending(flush bool) {
	k.counting.Lock()
	defer k.counting.Unlock()
	at := k.o.Now()
	now := minuteOf(at)
	k.mu.Lock()
	folded := k.applied
	k.applied, k.waiting = map[uint16][]entry{}, 0
	k.mu.Unlock()
	for shard, entries := range folded {
		k.live.count(shard, entries, at.Unix())
		k.counter.count(shard, entries, hourOf(now)-minutesKept, func(f func(state.Reader)) error { return k.o.View(shard, f) })
	}
	if flush {
		k.live.expire(at.Unix())
		k.counter.flush(now)
		k.flushRefused(now)
	}
}

// SaveRefused writes the rejection counts to disk immediately. No other node observes these rejections, and
// after a crash the counts should match the rejection log.
func (k *Keeper) SaveRefused() {
	select {
	case <-k.loaded:
		k.flushRefused(minuteOf(k.o.Now()))
		_ = k.store.save(func(bucketID) bool { return false }, sourceRefused) // Run logs disk errors
	default:
	}
}

// flushRefused saves the rejection buckets to the store, and drops those before the previous minute from
// k.refused.
func (k *Keeper) flushRefused(now int64) {
	k.refusing.Lock()
	defer k.refusing.Unlock()
	for minute, s := range k.refused {
		id := makeID(sourceRefused+strconv.FormatUint(k.o.Process, 10), minute)
		if weight, _ := k.store.weight(id); s.weight > weight {
			k.store.put(id, stored{s.weight, s.encode(maxNamesPerMinute)})
		}
		if minute < now-1 {
			delete(k.refused, minute)
		}
	}
}

// saveLoop calls save every saveEvery until ctx is done. It logs only the first of consecutive failures.
func (k *Keeper) saveLoop(ctx context.Context) {
	for failing := false; pause(ctx, saveEvery); {
		err := k.save()
		if err != nil && !failing {
			k.o.Log.Warn("failed to save chart statistics; they remain in memory and on other nodes", "error", err)
		}
		failing = err != nil
	}
}

// save sums the completed hours, then writes the changed buckets to disk and deletes the expired ones.
func (k *Keeper) save() error {
	now := k.o.Now()
	k.countPending(true)
	k.sumHours(hourOf(minuteOf(now)))
	return k.store.save(func(id bucketID) bool { return id.expired(now) }, "")
}

// pause sleeps for d. It returns false if ctx is done first.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
