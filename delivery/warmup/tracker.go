package warmup

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Notes are those that all nodes know, as the queue has them. They are asked from many goroutines.
type Notes interface {
	// EachNote calls f for the notes whose keys have a prefix.
	EachNote(prefix string, f func(key, value string, until time.Time))
	// NotesChanged returns what is closed when notes have changed since the call.
	NotesChanged() <-chan struct{}
	// NotesKnown reports whether all notes are known that were written before.
	NotesKnown() bool
	// Note puts one on record, and returns when it is.
	Note(ctx context.Context, key, value string, until time.Time) error
}

// Options say what a Tracker works with; every field is needed but Reserve.
type Options struct {
	// Node is this node's name.
	Node  string
	Notes Notes
	// Reserve counts one under a key for the whole cluster, and reports whether there were fewer than
	// most. It remembers a key for a day at least, and is called from many goroutines. nil: this node is alone.
	Reserve func(ctx context.Context, key string, most int) bool
	Now     func() time.Time
	Log     *slog.Logger
}

const (
	// prefix is that of the notes, whose keys go on with address, provider and node.
	prefix = "warm-up/"
	// keepFor is how long a note lasts. An address that has sent a provider nothing for so long is new again.
	keepFor = 30 * 24 * time.Hour
	// writeEvery is the shortest time between two writes of a note, lastWrite the time for those at the end.
	writeEvery = 2 * time.Second
	lastWrite  = 2 * time.Second
)

// Tracker counts for the new addresses of a node; safe for concurrent use.
type Tracker struct {
	o     Options
	dirty chan struct{} // sent to when there is something to write

	mu sync.Mutex
	// shares are by address and provider. stale is closed when the notes are newer than they; it is
	// nil until all notes are known.
	shares map[string]*state
	stale  <-chan struct{}
}

// state is what this node knows of a share.
type state struct {
	// own is this node's note, others the sum of the other nodes' notes.
	own, others Day
	// unwritten: own is newer than its note.
	unwritten bool
	// taken are hashes of the recipients in own.Assigned, as far as this process has assigned them.
	taken map[uint64]bool
	// fullAt is the limit of which the cluster's counter had nothing left today; 0: it had.
	fullAt int
}

// New makes a tracker. Without Run, other nodes do not learn what it counts.
func New(o Options) *Tracker {
	return &Tracker{o: o, dirty: make(chan struct{}, 1), shares: map[string]*state{}}
}

func (s Share) key() string { return s.Address + "/" + s.Provider }

// HasRoom reports whether the address has a recipient today, or could take it. Until the notes
// are known, after a start, it has no room.
func (t *Tracker) HasRoom(s Share, recipient string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	x, day := t.todayLocked(s)
	return x != nil && (x.has(day, recipient) || x.hasRoom(day))
}

// Take gives a recipient to the address if that has room, and reports whether it has the recipient
// now. Asking again on the same day counts nothing. It may wait for another node.
func (t *Tracker) Take(ctx context.Context, s Share, recipient string) bool {
	t.mu.Lock()
	x, day := t.todayLocked(s)
	has, room := x != nil && x.has(day, recipient), x != nil && x.hasRoom(day)
	t.mu.Unlock()
	if has || !room {
		return has
	}
	reserved := t.o.Reserve == nil || t.o.Reserve(ctx, s.key()+"/"+day.Date, day.Limit)

	t.mu.Lock()
	defer t.mu.Unlock()
	x, now := t.todayLocked(s)
	if !reserved && ctx.Err() == nil && now.Date == day.Date {
		x.fullAt = day.Limit
	}
	if !reserved || now.Assigned >= now.Limit {
		return false
	}
	x.taken[xxhash.Sum64String(recipient)] = true
	x.own.Assigned++
	t.changedLocked(x)
	return true
}

func (x *state) has(day Day, recipient string) bool {
	return day.Warm || x.taken[xxhash.Sum64String(recipient)] && !day.Stopped()
}

func (x *state) hasRoom(day Day) bool {
	return day.Assigned < day.Limit && x.fullAt != day.Limit && !day.Stopped()
}

// Count counts the recipients that the provider took from the address, and those for whom it blamed us.
func (t *Tracker) Count(s Share, delivered, blamed int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x, day := t.todayLocked(s)
	if x == nil || day.Warm && x.own.Delivered+x.own.Blamed > 0 {
		return // one note a day keeps it warm
	}
	x.own.Delivered += delivered
	x.own.Blamed += blamed
	t.changedLocked(x)
	if !day.Stopped() && x.own.plus(x.others).Stopped() {
		t.o.Log.Warn("IP warm-up paused for today because the provider is rejecting too much mail from this address; see quorumta site list",
			"address", s.Address, "provider", s.Provider)
	}
}

// todayLocked is the state of a share, and the day of all nodes together; nil until the notes are known.
func (t *Tracker) todayLocked(s Share) (*state, Day) {
	if !t.readLocked() {
		return nil, Day{}
	}
	x := t.stateLocked(s.key())
	today := t.o.Now().UTC().Format(time.DateOnly)
	if t.inFuture(x.own) { // its counts still apply today
		x.own.Date = today
		t.changedLocked(x)
	}
	if t.inFuture(x.others) {
		x.others = Day{}
	}
	day := x.own.plus(x.others).on(today, s.Plan)
	if x.own.Date != day.Date {
		x.own, x.taken, x.fullAt = Day{Date: day.Date}, map[uint64]bool{}, 0
	}
	x.own.Limit, x.own.Warm = day.Limit, day.Warm
	return x, day
}

// inFuture reports whether a day was recorded by a clock that was ahead. Such a day would not end
// until the right time has reached it. Around midnight, clocks may differ by a minute.
func (t *Tracker) inFuture(d Day) bool {
	return d.Date > t.o.Now().Add(time.Minute).UTC().Format(time.DateOnly)
}

func (t *Tracker) stateLocked(key string) *state {
	if t.shares[key] == nil {
		t.shares[key] = &state{taken: map[uint64]bool{}}
	}
	return t.shares[key]
}

// readLocked reads the notes if they have changed, and reports whether they are known.
func (t *Tracker) readLocked() bool {
	select {
	case <-t.stale:
	default:
		if t.stale != nil || !t.o.Notes.NotesKnown() {
			return t.stale != nil
		}
	}
	t.stale = t.o.Notes.NotesChanged()
	for _, x := range t.shares {
		x.others = Day{}
	}
	t.eachNote(func(share, node string, day Day) {
		if x := t.stateLocked(share); node != t.o.Node && !t.inFuture(day) {
			x.others = x.others.plus(day)
		} else if node == t.o.Node && x.own.Date == "" {
			x.own = day
		}
	})
	return true
}

func (t *Tracker) eachNote(f func(share, node string, day Day)) {
	t.o.Notes.EachNote(prefix, func(key, value string, _ time.Time) {
		var day Day
		if i := strings.LastIndexByte(key, '/'); i > len(prefix) && json.Unmarshal([]byte(value), &day) == nil {
			f(key[len(prefix):i], key[i+1:], day)
		}
	})
}

func (t *Tracker) changedLocked(x *state) {
	x.unwritten = true
	select {
	case t.dirty <- struct{}{}:
	default:
	}
}

// Run writes this node's notes until ctx ends, and once more then.
func (t *Tracker) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			continue
		case <-t.dirty:
			t.write(ctx)
		}
		select {
		case <-ctx.Done():
		case <-time.After(writeEvery):
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWrite)
	defer cancel()
	t.write(last)
}

// write records the notes that have changed. Those that fail are tried again.
func (t *Tracker) write(ctx context.Context) {
	days := map[string]Day{}
	t.mu.Lock()
	for key, x := range t.shares {
		if x.unwritten {
			days[key], x.unwritten = x.own, false
		}
	}
	t.mu.Unlock()
	for key, day := range days {
		value, _ := json.Marshal(day) // of plain fields
		if err := t.o.Notes.Note(ctx, prefix+key+"/"+t.o.Node, string(value), t.o.Now().Add(keepFor)); err != nil {
			t.o.Log.WarnContext(ctx, "failed to record IP warm-up counters", "share", key, "error", err)
			t.mu.Lock()
			t.changedLocked(t.shares[key])
			t.mu.Unlock()
		}
	}
}

// Status is the latest day on which an address had mail for a provider, of all nodes together.
type Status struct {
	Address, Provider string
	Day
}

// Status lists what is on record, by address and provider.
func (t *Tracker) Status() (list []Status) {
	days := map[string]Day{}
	t.eachNote(func(share, _ string, day Day) { days[share] = days[share].plus(day) })
	for share, day := range days {
		address, provider, _ := strings.Cut(share, "/")
		list = append(list, Status{address, provider, day})
	}
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(strings.Compare(a.Address, b.Address), strings.Compare(a.Provider, b.Provider))
	})
	return list
}
