package delegation

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// After a local failure, mail stays with its helper for minHold. That time doubles, up to maxHold, whenever
	// the next local attempt fails too, except with Failure.CheckOften.
	minHold = time.Minute
	maxHold = 10 * time.Minute
	// After all nodes have failed, the helpers are not asked for minPause, which doubles up to maxPause.
	minPause = 30 * time.Second
	maxPause = 15 * time.Minute
	// A cause that no mail has met is forgotten after idleTTL. If checks show that it persists, it is kept for
	// checkedTTL.
	idleTTL    = time.Hour
	checkedTTL = 24 * time.Hour
	// blockTTL is how long connection failures at a public destination are attributed to its block.
	blockTTL = time.Hour
	// maxEntries limits the causes, the blocks and the deliveries.
	maxEntries = 10_000
	// minPublicCauses is the number of third parties that must fail only on this node before it is blamed without
	// a repeated failure.
	minPublicCauses = 3
)

// entry is what the leader knows about one cause.
type entry struct {
	Failure
	// helper is the last node that got further than this one. active is false if all nodes have failed since.
	helper string
	active bool
	// since is when the entry became active, and used when mail last met it.
	since, used time.Time
	// firstSummary is the Summary at that start, so that a fault is one time series.
	firstSummary string
	// hold is the length of the period that ends at holdUntil.
	hold      time.Duration
	holdUntil time.Time
	// checked is when DueChecks last returned the entry.
	checked time.Time
	// suspected is set once a helper has overcome a sporadic failure. Only the next one makes the entry active.
	suspected bool
	// repeated is set if this node has failed again after a hold.
	repeated bool
	// Failures of pausedVariant are not delegated before pausedUntil.
	pause         time.Duration
	pausedUntil   time.Time
	pausedVariant string
}

// Table holds the causes for which this node has asked helpers. It is soft state: a lost entry costs one more failed
// attempt. While it is empty, a query costs one atomic load. It is safe for concurrent use.
type Table struct {
	now  func() time.Time
	log  *slog.Logger
	size atomic.Int64

	mu      sync.Mutex
	entries map[Cause]*entry
	blocks  map[string]time.Time
	// deliveries holds the time of the last delivery by a helper, by Cause.Key.
	deliveries map[string]time.Time
	// active counts the active entries by Cause.Key.
	active map[string]int
}

// NewTable returns an empty Table.
func NewTable(now func() time.Time, log *slog.Logger) *Table {
	return &Table{
		now: now, log: log, entries: map[Cause]*entry{}, blocks: map[string]time.Time{},
		deliveries: map[string]time.Time{}, active: map[string]int{},
	}
}

// Empty reports whether no cause is known.
func (t *Table) Empty() bool { return t.size.Load() == 0 }

// Failed records a failure on this node.
func (t *Table) Failed(f Failure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[f.Cause]
	if e == nil {
		return
	}
	e.Failure = f
	e.extendHold(t.now())
}

// extendHold starts a longer hold if the last one has ended.
func (e *entry) extendHold(now time.Time) {
	if !e.active || now.Before(e.holdUntil) {
		return
	}
	e.repeated = true
	if !e.CheckOften {
		e.hold = min(2*e.hold, maxHold)
	}
	e.holdUntil = now.Add(e.hold)
}

// Paused reports whether all nodes have recently had this failure, so that the helpers need not be asked.
func (t *Table) Paused(f Failure) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[f.Cause]
	return e != nil && e.pausedVariant == f.Variant && t.now().Before(e.pausedUntil)
}

// Helped records that a helper got further than this node. It reports whether that starts a delegation.
func (t *Table) Helped(f Failure, helper string) (started bool) {
	t.mu.Lock()
	e := t.entryLocked(f)
	started = !e.active && (!f.Sporadic || e.suspected)
	e.suspected = true
	e.helper = helper
	if started {
		e.Failure = f
		e.firstSummary = f.Summary
		e.active = true
		t.active[f.Cause.Key]++
		e.since = e.used
		e.hold = minHold
		e.holdUntil = e.used.Add(minHold)
		e.pause = 0
		e.pausedUntil = time.Time{}
	}
	t.mu.Unlock()
	if started {
		t.log.Warn("this node cannot deliver; another node takes over", "cause", f.Subject, "domain", f.Cause.Domain, "reason", f.Reason, "helper", helper)
	}
	return started
}

// FailedEverywhere records that no helper got further than this node, and pauses delegation for the failure.
func (t *Table) FailedEverywhere(f Failure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryLocked(f)
	t.deactivateLocked(e)
	if !f.Sporadic && t.active[f.Cause.Key] > 0 {
		t.deleteLocked(func(other *entry) bool { return other.active && other.Sporadic && other.Cause.Key == f.Cause.Key })
	}
	e.repeated = false
	e.suspected = false
	e.pausedVariant = f.Variant
	if !e.used.Before(e.pausedUntil) {
		e.pause = min(max(2*e.pause, minPause), maxPause)
		e.pausedUntil = e.used.Add(e.pause)
	}
}

// HelperLost ends the delegation of a cause whose helper is down. It starts no pause, since that node may only be
// restarting.
func (t *Table) HelperLost(c Cause) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[c]; e != nil {
		t.deactivateLocked(e)
	}
}

// entryLocked returns the entry for a failure, and marks it as used. In a full table, a new entry replaces a random
// one.
func (t *Table) entryLocked(f Failure) *entry {
	e := t.entries[f.Cause]
	if e == nil {
		if evicted := evictIfFull(t.entries); evicted != nil {
			t.deactivateLocked(evicted)
		}
		e = &entry{Failure: f}
		t.entries[f.Cause] = e
		t.size.Store(int64(len(t.entries)))
	}
	e.used = t.now()
	return e
}

// deactivateLocked marks an entry as not active.
func (t *Table) deactivateLocked(e *entry) {
	if !e.active {
		return
	}
	e.active = false
	t.active[e.Cause.Key]--
	if t.active[e.Cause.Key] == 0 {
		delete(t.active, e.Cause.Key)
	}
}

// evictIfFull deletes a random key if m has reached maxEntries, and returns its value.
func evictIfFull[K comparable, V any](m map[K]V) (evicted V) {
	for key, value := range m {
		if len(m) < maxEntries {
			break
		}
		evicted = value
		delete(m, key)
	}
	return evicted
}

// Worked records that this node got past the causes. A success during the hold does not count, so that an
// intermittent fault does not make delegation flap.
func (t *Table) Worked(causes ...Cause) {
	for _, c := range causes {
		if ended := t.end(c); ended != nil {
			t.log.Info("this node delivers again", "cause", ended.Subject, "helper", ended.helper)
		}
	}
}

// end forgets a cause unless it is in its hold, and returns its entry if it was active. The repair probably covers
// other domains too, whose mail may never return to show that.
func (t *Table) end(c Cause) *entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[c]
	if e == nil || (e.active && t.now().Before(e.holdUntil)) {
		return nil
	}
	delete(t.entries, c)
	t.size.Store(int64(len(t.entries)))
	if !e.active {
		return nil
	}
	t.deactivateLocked(e)
	t.deleteLocked(func(other *entry) bool {
		return other.Cause.Key == c.Key && other.Subject == e.Subject && (other.Check == nil || other.Stage == Transaction)
	})
	return e
}

// deleteLocked deletes the matching entries.
func (t *Table) deleteLocked(match func(*entry) bool) {
	for c, e := range t.entries {
		if match(e) {
			t.deactivateLocked(e)
			delete(t.entries, c)
		}
	}
	t.size.Store(int64(len(t.entries)))
}

// Active returns the failure for which a helper is delivering, if there is one. held is true if new mail should not
// be tried on this node first.
func (t *Table) Active(c Cause) (f Failure, held, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[c]
	if e == nil || !e.active {
		return Failure{}, false, false
	}
	f = e.Failure
	f.Reason = f.Summary // the reply was about another message
	return f, e.Sticky && t.now().Before(e.holdUntil), true
}

// Helper returns the node that last helped with a cause, or "". Asking it first keeps greylisted mail at one address.
func (t *Table) Helper(c Cause) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[c]; e != nil {
		return e.helper
	}
	return ""
}

// TakeRetry reports whether the helpers should be asked about a cause, although no mail is due. It does so at most
// once per minPause.
func (t *Table) TakeRetry(c Cause) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	if e := t.entries[c]; e != nil && (now.Before(e.pausedUntil) || now.Sub(e.used) < minPause) {
		return false
	}
	t.entryLocked(Failure{Cause: c})
	return true
}

// Unpause ends the pauses of the causes with the given keys, because some node has reached the destination.
func (t *Table) Unpause(keys map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c, e := range t.entries {
		if keys[c.Key] {
			e.pausedUntil = time.Time{}
		}
	}
}

// Resume ends the pauses and holds of the causes with the given keys, or of all if keys is nil, because an operator
// may have repaired them.
func (t *Table) Resume(keys map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c, e := range t.entries {
		if keys == nil || keys[c.Key] {
			e.pausedUntil = time.Time{}
			e.holdUntil = time.Time{}
		}
	}
}

// Clear forgets all causes, because the routes have changed.
func (t *Table) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deleteLocked(func(*entry) bool { return true })
}

// DueChecks deletes the expired causes, and returns up to n active ones whose hold has ended and that can be checked.
// The caller must pass each to Worked or Failed.
func (t *Table) DueChecks(n int) (due []Failure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	t.deleteLocked(func(e *entry) bool {
		if e.active && e.Sporadic && !e.repeated { // it must not hide an outage of the hop
			return now.Sub(e.used) > maxHold
		}
		if e.active && e.Check != nil && !e.Public {
			return now.Sub(e.used) > checkedTTL
		}
		return now.Sub(e.used) > idleTTL
	})
	// A hop that refuses this node has an entry for each domain, and one envelope stands for them all.
	offered := map[string]bool{}
	for _, e := range t.entries {
		if e.Stage == Transaction && now.Sub(e.checked) < minPause {
			offered[e.Cause.Key] = true
		}
	}
	for _, e := range t.entries {
		if !e.active || e.Check == nil || now.Before(e.holdUntil) || len(due) == n {
			continue
		}
		if e.Stage == Transaction {
			if offered[e.Cause.Key] {
				continue
			}
			offered[e.Cause.Key] = true
		}
		e.checked = now
		due = append(due, e.Failure)
	}
	return due
}

// RecordBlock records that a provider or public host has blocked or throttled this node.
func (t *Table) RecordBlock(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	evictIfFull(t.blocks)
	t.blocks[name] = t.now()
}

// Blocked reports whether RecordBlock was called for name within blockTTL.
func (t *Table) Blocked(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, ok := t.blocks[name]
	return ok && t.now().Sub(at) < blockTTL
}

// RecordDelivery records that a helper has delivered mail for a cause with the given key.
func (t *Table) RecordDelivery(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	evictIfFull(t.deliveries)
	t.deliveries[key] = t.now()
}

// DeliveredLately reports whether the key is still delegated, and RecordDelivery was called for it within maxHold.
func (t *Table) DeliveredLately(key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.active[key] > 0 && t.now().Sub(t.deliveries[key]) < maxHold
}

// Delegated reports whether a helper is delivering mail for the destination with the given key.
func (t *Table) Delegated(key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.active[key] > 0
}

// Fault is something that fails on this node and works on another.
type Fault struct {
	Subject, Reason, Helper string
	Since                   time.Time
}

// Faults returns the failures for which this node is to blame, one per subject and oldest first. A single failure at
// a third party is left out, and so is a sporadic one that has not outlasted a hold.
func (t *Table) Faults() []Fault {
	t.mu.Lock()
	defer t.mu.Unlock()
	var active []*entry
	for _, e := range t.entries {
		if e.active && (!e.Sporadic || e.repeated) {
			active = append(active, e)
		}
	}
	slices.SortFunc(active, func(a, b *entry) int { return cmp.Or(a.since.Compare(b.since), cmp.Compare(a.Subject, b.Subject)) })
	var faults []Fault
	listed := map[string]bool{}
	for _, e := range active {
		certain := !e.Public || e.repeated || len(active) >= minPublicCauses
		if certain && !listed[e.Subject] {
			listed[e.Subject] = true
			faults = append(faults, Fault{Subject: e.Subject, Reason: e.firstSummary, Helper: e.helper, Since: e.since})
		}
	}
	return faults
}
