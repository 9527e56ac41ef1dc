package counters

import (
	"cmp"
	"slices"
)

// Key identifies a counter: a set, such as one configured rate limit, and a name within it.
type Key struct {
	Set  string `json:"set"`
	Name string `json:"name"`
}

// slotsPerWindow is the number of parts into which a window is divided. Counts expire one slot at a time.
const slotsPerWindow = 60

// record is the state stored under a key. Times are in Unix milliseconds.
//
// Nodes exchange records as JSON. Fields may be added, but no field may change its meaning.
type record struct {
	Key
	Rows []nodeCounts `json:"rows,omitempty"`
	// WindowMillis and Limit are the window and limit that were last applied.
	WindowMillis int64 `json:"per,omitempty"`
	Limit        int64 `json:"most,omitempty"`
	// FirstSeen is when the key was first seen.
	FirstSeen int64 `json:"first,omitempty"`
	// ExpiresAt is when the record expires.
	ExpiresAt int64 `json:"until,omitempty"`
	// ClearedAt is when the key was last reset. Nothing from before counts.
	ClearedAt int64 `json:"cleared,omitempty"`
}

// nodeCounts holds the counts made by one run of a node, oldest slot first.
type nodeCounts struct {
	Boot  uint64 `json:"by"`
	Slots []slot `json:"slots"`
}

// slot holds the amounts added and refunded in the period that starts at StartsAt. Both only grow.
type slot struct {
	StartsAt int64 `json:"at"`
	Added    int64 `json:"n"`
	Refunded int64 `json:"back,omitempty"`
}

// slotWidth returns the length of one slot of the window per.
func slotWidth(window int64) int64 { return max(window/slotsPerWindow, 1) }

// expiry returns when the slot stops counting toward the window per.
func (s slot) expiry(window int64) int64 { return s.StartsAt + slotWidth(window) + window }

// row returns the counts of the process with the given boot ID, creating them if necessary.
func (r *record) row(boot uint64) *nodeCounts {
	i := slices.IndexFunc(r.Rows, func(x nodeCounts) bool { return x.Boot == boot })
	if i < 0 {
		i = len(r.Rows)
		r.Rows = append(r.Rows, nodeCounts{Boot: boot})
	}
	return &r.Rows[i]
}

// add counts n, or refunds it if it is negative, in the row of the process with the given boot ID. It extends the
// record's expiry and returns the updated time slot.
func (r *record) add(boot uint64, n, now int64) slot {
	x := r.row(boot)
	slotStart := max(now-now%slotWidth(r.WindowMillis), r.ClearedAt+1)
	if last := len(x.Slots) - 1; last < 0 || x.Slots[last].StartsAt < slotStart {
		x.Slots = append(x.Slots, slot{StartsAt: slotStart})
	}
	s := &x.Slots[len(x.Slots)-1]
	s.Added += max(n, 0)
	s.Refunded -= min(n, 0)
	r.ExpiresAt = max(r.ExpiresAt, s.expiry(r.WindowMillis))
	return *s
}

// used returns the total within the window per that ends now.
func (r *record) used(window, now int64) int64 {
	var sum int64
	for _, x := range r.Rows {
		sum += x.total(window, now)
	}
	return max(sum, 0)
}

// countedByOthers returns the part of the current total that was not counted by the process with the given boot ID.
func (r *record) countedByOthers(boot uint64, now int64) (sum int64) {
	for _, x := range r.Rows {
		if x.Boot != boot {
			sum += x.total(r.WindowMillis, now)
		}
	}
	return sum
}

// total returns the row's sum within the window that ends now.
func (n *nodeCounts) total(window, now int64) (sum int64) {
	for _, s := range n.Slots {
		if s.expiry(window) > now {
			sum += s.Added - s.Refunded
		}
	}
	return sum
}

// fitsAt returns when n more will fit within the limit, or 0 if they never will.
func (r *record) fitsAt(n, now int64) int64 {
	if n > r.Limit {
		return 0
	}
	var all []slot
	for _, x := range r.Rows {
		all = append(all, x.Slots...)
	}
	slices.SortFunc(all, func(a, b slot) int { return cmp.Compare(a.StartsAt, b.StartsAt) })
	used := r.used(r.WindowMillis, now)
	for _, s := range all {
		if end := s.expiry(r.WindowMillis); end > now {
			used -= s.Added - s.Refunded
			if used+n <= r.Limit {
				return end
			}
		}
	}
	return now
}

// prune deletes expired and cleared slots.
func (r *record) prune(now int64) {
	for i := range r.Rows {
		x := &r.Rows[i]
		x.Slots = slices.DeleteFunc(x.Slots, func(s slot) bool { return s.expiry(r.WindowMillis) <= now || s.StartsAt <= r.ClearedAt })
	}
	r.Rows = slices.DeleteFunc(r.Rows, func(x nodeCounts) bool { return len(x.Slots) == 0 })
}

// maxSkewMillis is how far a member's clock may be ahead of this node's, in milliseconds.
const maxSkewMillis = 60_000

// dropFuture removes what was recorded by a clock that was ahead. Otherwise it would use up the
// limit until the right time has reached it.
func (r *record) dropFuture(now int64) {
	limit := now + maxSkewMillis
	dropped := r.ClearedAt > limit || r.FirstSeen > limit
	if r.ClearedAt > limit {
		r.ClearedAt = 0
	}
	if r.FirstSeen > limit {
		r.FirstSeen = 0
	}
	for i := range r.Rows {
		x := &r.Rows[i]
		for len(x.Slots) > 0 && x.Slots[len(x.Slots)-1].StartsAt > limit {
			x.Slots = x.Slots[:len(x.Slots)-1]
			dropped = true
		}
	}
	if dropped && r.FirstSeen == 0 {
		r.ExpiresAt = min(r.ExpiresAt, limit+slotWidth(r.WindowMillis)+r.WindowMillis)
	}
}

// clear discards all counts, and makes later merges ignore anything up to the given time.
func (r *record) clear(before int64) {
	r.ClearedAt = max(r.ClearedAt, before)
	r.Rows = nil
	if r.FirstSeen <= r.ClearedAt {
		r.FirstSeen = 0
	}
}

// merge merges another node's record for the key, and reports whether that added any information.
func (r *record) merge(o *record) (changed bool) {
	if o.WindowMillis != 0 {
		r.WindowMillis = o.WindowMillis
		r.Limit = o.Limit
	}
	if o.ClearedAt > r.ClearedAt {
		r.ClearedAt = o.ClearedAt
		changed = true
		for i := range r.Rows {
			r.Rows[i].Slots = slices.DeleteFunc(r.Rows[i].Slots, func(s slot) bool { return s.StartsAt <= r.ClearedAt })
		}
		if r.FirstSeen <= r.ClearedAt {
			r.FirstSeen = 0
		}
	}
	if o.FirstSeen > r.ClearedAt && (r.FirstSeen == 0 || o.FirstSeen < r.FirstSeen) {
		r.FirstSeen = o.FirstSeen
		changed = true
	}
	if o.ExpiresAt > r.ExpiresAt {
		r.ExpiresAt = o.ExpiresAt
		changed = true
	}
	for _, remote := range o.Rows {
		local := r.row(remote.Boot)
		for _, s := range remote.Slots {
			changed = (s.StartsAt > r.ClearedAt && local.merge(s)) || changed
		}
	}
	return changed
}

// merge merges a slot into the row by taking the larger amounts, and reports whether the row has changed.
func (n *nodeCounts) merge(s slot) (changed bool) {
	i, found := slices.BinarySearchFunc(n.Slots, s.StartsAt, func(s slot, at int64) int { return cmp.Compare(s.StartsAt, at) })
	if !found {
		n.Slots = slices.Insert(n.Slots, i, s)
		return true
	}
	local := &n.Slots[i]
	changed = s.Added > local.Added || s.Refunded > local.Refunded
	local.Added = max(s.Added, local.Added)
	local.Refunded = max(s.Refunded, local.Refunded)
	return changed
}

// clone returns a deep copy.
func (r *record) clone() record {
	x := *r
	x.Rows = slices.Clone(r.Rows)
	for i := range x.Rows {
		x.Rows[i].Slots = slices.Clone(x.Rows[i].Slots)
	}
	return x
}

// size returns the record's approximate memory use in bytes.
func (r *record) size() int {
	n := 200 + len(r.Set) + len(r.Name)
	for _, x := range r.Rows {
		n += 32 + 24*cap(x.Slots)
	}
	return n
}

// usedFraction returns the fraction of the limit that is used, which measures what eviction would lose. It is
// 0 for a key that was only seen.
func (r *record) usedFraction(now int64) float64 {
	return float64(r.used(r.WindowMillis, now)) / float64(max(r.Limit, 1))
}
