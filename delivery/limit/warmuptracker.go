package limit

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
	"golang.org/x/sync/semaphore"
)

// EntryStore is the queue's store of shared key-value entries. It is called concurrently.
type EntryStore interface {
	// EachEntry calls f for each entry whose key starts with prefix.
	EachEntry(prefix string, f func(key, value string, until time.Time))
	// EntriesChanged returns a channel that is closed at the next change.
	EntriesChanged() <-chan struct{}
	// EntriesLoaded reports whether this node has loaded all existing entries.
	EntriesLoaded() bool
	// SetEntry writes an entry and waits until it is committed.
	SetEntry(ctx context.Context, key, value string, until time.Time) error
}

// WarmUpOptions configure a WarmUpTracker. All fields except Reserve are required.
type WarmUpOptions struct {
	// Node is this node's name.
	Node    string
	Entries EntryStore
	// Reserve increments a cluster-wide counter and reports whether it was below the given limit. It must keep
	// a key for at least a day, and is called concurrently. It is nil on a single node.
	Reserve func(ctx context.Context, key string, limit int) bool
	Now     func() time.Time
	Log     *slog.Logger
}

const (
	// warmUpKeyPrefix starts the key of every entry, followed by address/provider/node.
	warmUpKeyPrefix = "warm-up/"
	// entryTTL is the lifetime of an entry. After this long without mail to a provider, the warm-up starts
	// over.
	entryTTL = 30 * 24 * time.Hour
	// writeInterval is the minimum time between writes of an entry, and finalWriteTimeout limits the writes at
	// shutdown.
	writeInterval     = 2 * time.Second
	finalWriteTimeout = 2 * time.Second
	// An entry that Take writes includes 1/reserveFraction of the limit in advance, so that most recipients need
	// no write. Take waits at most reserveTimeout for it, and after a failure assigns no recipient for as long.
	reserveFraction = 32
	reserveTimeout  = 3 * time.Second
)

// WarmUpTracker enforces the warm-up limits on one node. It is safe for concurrent use.
//
// Days are in UTC. Each node writes its own shared key-value entry per address and provider, with the day's limit
// and its counters, and sums the entries of all nodes. A dead node's counts therefore persist. A recipient is
// counted in the entry before it is assigned, so a crash can overcount a little but never undercounts. The first
// node to see a new day derives its limit from the previous day's counters, and the others adopt it from that node's
// entry.
//
// Entries take a moment to propagate. So that the nodes cannot exceed the limit meanwhile, each recipient is also
// reserved at a cluster-wide counter.
type WarmUpTracker struct {
	o     WarmUpOptions
	dirty chan struct{} // signals that there are counters to write
	// writer is held while an entry is written, so that an older value cannot replace a newer one.
	writer *semaphore.Weighted

	mu sync.Mutex
	// shares is keyed by address and provider. stale is closed when the shared entries have changed since they
	// were read, and is nil until the first read.
	shares map[string]*warmUpState
	stale  <-chan struct{}
}

// warmUpState is this node's view of a WarmUpShare.
type warmUpState struct {
	// own holds this node's counters, and others the sum of the other nodes'.
	own, others WarmUpDay
	// lastMailDate is the latest date on which any node has counted mail.
	lastMailDate string
	// unwritten is set if own has changed since it was last written.
	unwritten bool
	// assigned holds the hashes of the recipients that this process assigned today.
	assigned map[uint64]bool
	// exhaustedLimit is the limit at which the cluster-wide counter ran out today, or 0.
	exhaustedLimit int
	// committed is a lower bound on Assigned in this node's entry for today. failedUntil is set when a write has
	// failed.
	committed   int
	failedUntil time.Time
}

// NewWarmUpTracker returns a WarmUpTracker. Its counters are shared with other nodes only while Run is running.
func NewWarmUpTracker(o WarmUpOptions) *WarmUpTracker {
	return &WarmUpTracker{o: o, dirty: make(chan struct{}, 1), writer: semaphore.NewWeighted(1), shares: map[string]*warmUpState{}}
}

func (s WarmUpShare) key() string { return s.Address + "/" + s.Provider }

// HasCapacity reports whether recipient is already assigned to the address today, or could be. It returns false
// after startup until the shared entries are loaded.
func (t *WarmUpTracker) HasCapacity(s WarmUpShare, recipient string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	x, day := t.todayLocked(s)
	return x != nil && (x.alreadyAllowed(day, recipient) || x.hasCapacity(day))
}

// Take assigns recipient to the address if the limit allows, and reports whether it is now assigned. A
// recipient counts only once per day. The count is committed before Take returns, so it survives a crash. Take
// may block on calls to other nodes.
func (t *WarmUpTracker) Take(ctx context.Context, s WarmUpShare, recipient string) bool {
	t.mu.Lock()
	state, day := t.todayLocked(s)
	alreadyAssigned := state != nil && state.alreadyAllowed(day, recipient)
	hasCapacity := state != nil && state.hasCapacity(day) && !t.o.Now().Before(state.failedUntil)
	t.mu.Unlock()
	if alreadyAssigned || !hasCapacity {
		return alreadyAssigned
	}
	reserved := t.o.Reserve == nil || t.o.Reserve(ctx, s.key()+"/"+day.Date, day.Limit)

	t.mu.Lock()
	state, today := t.todayLocked(s)
	if !reserved && ctx.Err() == nil && today.Date == day.Date {
		state.exhaustedLimit = day.Limit
	}
	if !reserved || today.Assigned >= today.Limit {
		t.mu.Unlock()
		return false
	}
	state.own.Assigned++
	persisted := state.own.Assigned <= state.committed
	t.mu.Unlock()
	persisted = persisted || t.writeReservation(ctx, s.key())

	t.mu.Lock()
	defer t.mu.Unlock()
	t.markDirtyLocked(state)
	switch {
	case state.own.Date != today.Date:
		return false
	case persisted:
		state.assigned[xxhash.Sum64String(recipient)] = true
	default:
		state.own.Assigned--
		state.failedUntil = t.o.Now().Add(reserveTimeout)
	}
	return persisted
}

// writeReservation makes sure that this node's entry covers all recipients assigned so far, and reports success.
func (t *WarmUpTracker) writeReservation(ctx context.Context, key string) bool {
	ctx, cancel := context.WithTimeout(ctx, reserveTimeout)
	defer cancel()
	return t.write(ctx, key, true) == nil
}

// alreadyAllowed reports whether recipient needs no new reservation: the address is warm, or it was assigned
// today and warm-up has not been stopped.
func (s *warmUpState) alreadyAllowed(day WarmUpDay, recipient string) bool {
	return day.Warm || (s.assigned[xxhash.Sum64String(recipient)] && !day.IsStopped())
}

// hasCapacity reports whether another recipient can be assigned on day.
func (s *warmUpState) hasCapacity(day WarmUpDay) bool {
	return day.Assigned < day.Limit && s.exhaustedLimit != day.Limit && !day.IsStopped()
}

// Count adds to today's numbers of recipients that the provider accepted, or refused because of our address or content.
// It logs a warning if that stops the warm-up for today.
func (t *WarmUpTracker) Count(s WarmUpShare, delivered, rejected int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x, day := t.todayLocked(s)
	if x == nil || (day.Warm && x.own.Delivered+x.own.Blamed > 0) {
		return // one write per day keeps the address warm
	}
	x.own.Delivered += delivered
	x.own.Blamed += rejected
	t.markDirtyLocked(x)
	if !day.IsStopped() && x.own.merge(x.others).IsStopped() {
		t.o.Log.Warn("IP warm-up paused for today because the provider is rejecting too much mail from this address; run 'quorumta site list' for details",
			"address", s.Address, "provider", s.Provider)
	}
}

// todayLocked returns the state of s and today's cluster-wide counters, starting a new day if necessary. The
// state is nil until the shared entries are loaded.
func (t *WarmUpTracker) todayLocked(s WarmUpShare) (*warmUpState, WarmUpDay) {
	if !t.refreshLocked() {
		return nil, WarmUpDay{}
	}
	x := t.stateLocked(s.key())
	today := t.o.Now().UTC().Format(time.DateOnly)
	if t.inFuture(x.own) { // its counts still apply today
		x.own.Date = today
		t.markDirtyLocked(x)
	}
	if t.inFuture(x.others) {
		x.others = WarmUpDay{}
	}
	if x.own.Date != today && t.isExpired(x.lastMailDate) {
		x.own = WarmUpDay{}
		x.others = WarmUpDay{}
	}
	day := x.own.merge(x.others).advanceTo(today, s.Plan)
	if x.own.Date != day.Date {
		x.own = WarmUpDay{Date: day.Date}
		x.assigned = map[uint64]bool{}
		x.exhaustedLimit = 0
		x.committed = 0
	}
	x.own.Limit = day.Limit
	x.own.Warm = day.Warm
	return x, day
}

// inFuture reports whether d was recorded by a clock that was ahead. Such a day would not end until real time
// caught up. A minute of skew around midnight is tolerated.
func (t *WarmUpTracker) inFuture(d WarmUpDay) bool {
	return d.Date > t.o.Now().Add(time.Minute).UTC().Format(time.DateOnly)
}

// isExpired reports whether more than entryTTL has passed since the end of a date.
func (t *WarmUpTracker) isExpired(date string) bool {
	return date < t.o.Now().Add(-entryTTL).UTC().Format(time.DateOnly)
}

// stateLocked returns the state for a share key, creating it if necessary.
func (t *WarmUpTracker) stateLocked(key string) *warmUpState {
	if t.shares[key] == nil {
		t.shares[key] = &warmUpState{assigned: map[uint64]bool{}}
	}
	return t.shares[key]
}

// refreshLocked rereads the replicated warm-up counts if they have changed, and reports whether they have
// been loaded.
func (t *WarmUpTracker) refreshLocked() bool {
	// t.stale is nil until the first load, and is closed when the entries change.
	select {
	case <-t.stale:
	default:
		if t.stale != nil || !t.o.Entries.EntriesLoaded() {
			return t.stale != nil
		}
	}
	t.stale = t.o.Entries.EntriesChanged()
	for _, x := range t.shares {
		x.others = WarmUpDay{}
	}
	t.eachEntry(func(share, node string, day WarmUpDay) {
		if t.isExpired(day.Date) {
			return
		}
		x := t.stateLocked(share)
		if !t.inFuture(day) {
			x.lastMailDate = max(x.lastMailDate, day.Date)
		}
		if node != t.o.Node && !t.inFuture(day) {
			x.others = x.others.merge(day)
		} else if node == t.o.Node && x.own.Date == "" {
			x.own = day
		}
	})
	return true
}

// eachEntry calls f for every valid warm-up entry, with its share key and node.
func (t *WarmUpTracker) eachEntry(f func(share, node string, day WarmUpDay)) {
	t.o.Entries.EachEntry(warmUpKeyPrefix, func(key, value string, _ time.Time) {
		var day WarmUpDay
		if i := strings.LastIndexByte(key, '/'); i > len(warmUpKeyPrefix) && json.Unmarshal([]byte(value), &day) == nil {
			f(key[len(warmUpKeyPrefix):i], key[i+1:], day)
		}
	})
}

// markDirtyLocked marks x as unwritten and wakes Run.
func (t *WarmUpTracker) markDirtyLocked(x *warmUpState) {
	x.unwritten = true
	x.lastMailDate = x.own.Date
	select {
	case t.dirty <- struct{}{}:
	default:
	}
}

// Run writes this node's counters to the shared entries until ctx is canceled, and once more before returning.
func (t *WarmUpTracker) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			continue
		case <-t.dirty:
			t.flush(ctx)
		}
		select {
		case <-ctx.Done():
		case <-time.After(writeInterval):
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalWriteTimeout)
	defer cancel()
	t.flush(last)
}

// flush writes the changed counters. Failed writes are retried by the next flush.
func (t *WarmUpTracker) flush(ctx context.Context) {
	var keys []string
	t.mu.Lock()
	for key, x := range t.shares {
		if x.unwritten {
			keys = append(keys, key)
			x.unwritten = false
		}
	}
	t.mu.Unlock()
	for _, key := range keys {
		if err := t.write(ctx, key, false); err != nil {
			t.o.Log.WarnContext(ctx, "failed to record IP warm-up counters", "share", key, "error", err)
			t.mu.Lock()
			t.markDirtyLocked(t.shares[key])
			t.mu.Unlock()
		}
	}
}

// write commits this node's entry for a share. If reserve is set, the entry overstates Assigned until the next
// flush, and nothing is written if it already covers the assigned recipients.
func (t *WarmUpTracker) write(ctx context.Context, key string, reserve bool) error {
	if err := t.writer.Acquire(ctx, 1); err != nil {
		return err
	}
	defer t.writer.Release(1)
	t.mu.Lock()
	x := t.shares[key]
	day := x.own
	covered := x.own.Assigned <= x.committed
	if !reserve {
		x.committed = min(x.committed, day.Assigned) // the write takes back what was not used
	}
	t.mu.Unlock()
	if reserve && covered {
		return nil
	}
	if reserve {
		day.Assigned = max(day.Assigned, min(day.Assigned+day.Limit/reserveFraction, day.Limit))
	}
	value, _ := json.Marshal(day) // plain fields cannot fail
	if err := t.o.Entries.SetEntry(ctx, warmUpKeyPrefix+key+"/"+t.o.Node, string(value), t.o.Now().Add(entryTTL)); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if x.own.Date == day.Date {
		x.committed = day.Assigned
	}
	return nil
}

// WarmUpStatus holds the cluster-wide counters of the last day on which an address sent mail to a provider.
type WarmUpStatus struct {
	Address, Provider string
	WarmUpDay
}

// Status returns the committed counters, sorted by address and provider.
func (t *WarmUpTracker) Status() (list []WarmUpStatus) {
	days := map[string]WarmUpDay{}
	t.eachEntry(func(share, _ string, day WarmUpDay) { days[share] = days[share].merge(day) })
	for share, day := range days {
		address, provider, _ := strings.Cut(share, "/")
		list = append(list, WarmUpStatus{address, provider, day})
	}
	slices.SortFunc(list, func(a, b WarmUpStatus) int {
		return cmp.Or(strings.Compare(a.Address, b.Address), strings.Compare(a.Provider, b.Provider))
	})
	return list
}
