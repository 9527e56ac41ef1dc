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

// Options say what a Keeper works with. All fields are needed; the functions are called from many goroutines.
type Options struct {
	// Dir is a folder for it alone. Process tells this run of the node from all others.
	Dir     string
	Process uint64
	// Shards are those that this node has replicas of; View calls f with the state of one.
	Shards func() []uint16
	View   func(shard uint16, f func(state.Reader)) error
	// Others are the other members that live, and Call asks one.
	Others func() []string
	Call   call.Func
	Now    func() time.Time
	Log    *slog.Logger
}

const (
	// countEvery is how often what was folded is counted, saveEvery how often files are written.
	countEvery = 500 * time.Millisecond
	saveEvery  = 30 * time.Second
	// mostWaiting bounds the records that wait to be counted. Other replicas count what is left out.
	mostWaiting = 128 << 10
)

// Keeper has the counts of a cluster at one node. Its methods are safe for concurrent use.
type Keeper struct {
	o     Options
	store *store
	// loaded is closed when the files are known.
	loaded chan struct{}

	// mu guards folded and waiting. It is never held for long: mail waits for it.
	mu      sync.Mutex
	folded  map[uint16][]entry
	waiting int

	refusing sync.Mutex       // guards refused
	refused  map[int64]*sheet // by minute

	counting sync.Mutex // guards counter
	counter  counter
	adding   sync.Mutex // held while hours are added up
}

// New makes a keeper. Run reads its files.
func New(o Options) *Keeper {
	s := newStore(o.Dir)
	return &Keeper{o: o, store: s, counter: counter{store: s}, loaded: make(chan struct{}), folded: map[uint16][]entry{}, refused: map[int64]*sheet{}}
}

// Folded hands in what an entry of a shard's log has recorded. The records are read later, and not changed.
func (k *Keeper) Folded(shard uint16, index uint64, records []state.Record) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.waiting < mostWaiting {
		k.waiting += len(records)
		k.folded[shard] = append(k.folded[shard], entry{index, records})
	}
}

// Refused counts a refusal, for all mail and under each of the names that has a text.
func (k *Keeper) Refused(names ...Name) {
	minute := minuteOf(k.o.Now())
	k.refusing.Lock()
	defer k.refusing.Unlock()
	s := k.refused[minute]
	if s == nil {
		s = new(sheet)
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

// Run counts, keeps and copies until ctx ends. It returns nil: without its files it goes on in memory.
func (k *Keeper) Run(ctx context.Context) error {
	err := k.store.load()
	close(k.loaded)
	if err != nil {
		k.o.Log.Warn("failed to read chart statistics; copying them from other nodes", "error", err)
	}
	var all sync.WaitGroup
	for name, f := range map[string]func(context.Context){"sampling": k.sample, "copying": k.copyAll, "saving": k.saveAll, "counting": k.countAll} {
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

func (k *Keeper) countAll(ctx context.Context) {
	for pause(ctx, countEvery) {
		k.count(false)
	}
}

// count counts what was folded. With flush the store gets all that is counted.
func (k *Keeper) count(flush bool) {
	k.counting.Lock()
	defer k.counting.Unlock()
	now := minuteOf(k.o.Now())
	k.mu.Lock()
	folded := k.folded
	k.folded, k.waiting = map[uint16][]entry{}, 0
	k.mu.Unlock()
	for shard, entries := range folded {
		k.counter.count(shard, entries, hourOf(now)-minutesKept, func(f func(state.Reader)) error { return k.o.View(shard, f) })
	}
	if flush {
		k.counter.flush(now)
		k.flushRefused(now)
	}
}

// SaveRefused writes the counts of refusals at once. No other node has seen these happen, and a process
// that is killed should have counted as many as it has kept.
func (k *Keeper) SaveRefused() {
	select {
	case <-k.loaded:
		k.flushRefused(minuteOf(k.o.Now()))
		_ = k.store.save(func(sheetID) bool { return false }, sourceRefused) // Run tells of a disk that fails
	default:
	}
}

func (k *Keeper) flushRefused(now int64) {
	k.refusing.Lock()
	defer k.refusing.Unlock()
	for minute, s := range k.refused {
		id := idOf(sourceRefused+strconv.FormatUint(k.o.Process, 10), minute)
		if weight, _ := k.store.weight(id); s.weight > weight {
			k.store.put(id, stored{s.weight, s.encode(ofMinute)})
		}
		if minute < now-1 {
			delete(k.refused, minute)
		}
	}
}

func (k *Keeper) saveAll(ctx context.Context) {
	for failing := false; pause(ctx, saveEvery); {
		err := k.save()
		if err != nil && !failing {
			k.o.Log.Warn("failed to save chart statistics; they remain in memory and on other nodes", "error", err)
		}
		failing = err != nil
	}
}

// save adds up the hours that are over before their minutes are deleted, and writes files.
func (k *Keeper) save() error {
	now := k.o.Now()
	k.count(true)
	k.addHours(hourOf(minuteOf(now)))
	return k.store.save(func(id sheetID) bool { return id.outdated(now) }, "")
}

// pause waits, and reports whether ctx goes on.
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
