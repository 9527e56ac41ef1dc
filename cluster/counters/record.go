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

// slots is the number of parts into which a window is divided. Counts expire one slot at a time.
const slots = 60

// record is the state stored under a key. Times are in Unix milliseconds.
//
// Nodes exchange records as JSON. Fields may be added, but no field may change its meaning.
type record struct {
	Key
	Rows []nodeCounts `json:"rows,omitempty"`
	// Per and Most are the window and limit that were last applied.
	Per  int64 `json:"per,omitempty"`
	Most int64 `json:"most,omitempty"`
	// First is when the key was first seen.
	First int64 `json:"first,omitempty"`
	// Until is when the record expires.
	Until int64 `json:"until,omitempty"`
	// Cleared is when the key was last reset. Nothing from before counts.
	Cleared int64 `json:"cleared,omitempty"`
}

// nodeCounts holds the counts made by one run of a node, oldest slot first.
type nodeCounts struct {
	By    uint64 `json:"by"`
	Slots []slot `json:"slots"`
}

// slot holds the amounts added and refunded in the period that starts at At. Both only grow.
type slot struct {
	At    int64 `json:"at"`
	Added int64 `json:"n"`
	Back  int64 `json:"back,omitempty"`
}

// slotWidth returns the length of one slot of the window per.
func slotWidth(per int64) int64 { return max(per/slots, 1) }

// expiry returns when the slot stops counting toward the window per.
func (s slot) expiry(per int64) int64 { return s.At + slotWidth(per) + per }

// row returns the row of a run, creating it if necessary.
func (r *record) row(by uint64) *nodeCounts {
	i := slices.IndexFunc(r.Rows, func(x nodeCounts) bool { return x.By == by })
	if i < 0 {
		i = len(r.Rows)
		r.Rows = append(r.Rows, nodeCounts{By: by})
	}
	return &r.Rows[i]
}

// add counts n in the row of a run, and returns the updated slot.
func (r *record) add(by uint64, n, now int64) slot {
	x := r.row(by)
	at := max(now-now%slotWidth(r.Per), r.Cleared+1)
	if last := len(x.Slots) - 1; last < 0 || x.Slots[last].At < at {
		x.Slots = append(x.Slots, slot{At: at})
	}
	s := &x.Slots[len(x.Slots)-1]
	s.Added += max(n, 0)
	s.Back -= min(n, 0)
	r.Until = max(r.Until, s.expiry(r.Per))
	return *s
}

// used returns the total within the window per that ends now.
func (r *record) used(per, now int64) int64 {
	var sum int64
	for _, x := range r.Rows {
		for _, s := range x.Slots {
			if s.expiry(per) > now {
				sum += s.Added - s.Back
			}
		}
	}
	return max(sum, 0)
}

// fitsAt returns when n more will fit within the limit, or 0 if they never will.
func (r *record) fitsAt(n, now int64) int64 {
	if n > r.Most {
		return 0
	}
	var all []slot
	for _, x := range r.Rows {
		all = append(all, x.Slots...)
	}
	slices.SortFunc(all, func(a, b slot) int { return cmp.Compare(a.At, b.At) })
	used := r.used(r.Per, now)
	for _, s := range all {
		if end := s.expiry(r.Per); end > now {
			used -= s.Added - s.Back
			if used+n <= r.Most {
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
		x.Slots = slices.DeleteFunc(x.Slots, func(s slot) bool { return s.expiry(r.Per) <= now || s.At <= r.Cleared })
	}
	r.Rows = slices.DeleteFunc(r.Rows, func(x nodeCounts) bool { return len(x.Slots) == 0 })
}

// maxSkew is how far a member's clock may be ahead of this node's, in milliseconds.
const maxSkew = 60_000

// dropFuture removes what was recorded by a clock that was ahead. Otherwise it would use up the
// limit until the right time has reached it.
func (r *record) dropFuture(now int64) {
	limit := now + maxSkew
	dropped := r.Cleared > limit || r.First > limit
	if r.Cleared > limit {
		r.Cleared = 0
	}
	if r.First > limit {
		r.First = 0
	}
	for i := range r.Rows {
		x := &r.Rows[i]
		for len(x.Slots) > 0 && x.Slots[len(x.Slots)-1].At > limit {
			x.Slots = x.Slots[:len(x.Slots)-1]
			dropped = true
		}
	}
	if dropped && r.First == 0 {
		r.Until = min(r.Until, limit+slotWidth(r.Per)+r.Per)
	}
}

// clear discards all counts, and makes later merges ignore anything up to the given time.
func (r *record) clear(before int64) {
	r.Cleared = max(r.Cleared, before)
	r.Rows = nil
	if r.First <= r.Cleared {
		r.First = 0
	}
}

// merge merges another node's record for the key, and reports whether that added any information.
func (r *record) merge(o *record) (changed bool) {
	if o.Per != 0 {
		r.Per = o.Per
		r.Most = o.Most
	}
	if o.Cleared > r.Cleared {
		r.Cleared = o.Cleared
		changed = true
		for i := range r.Rows {
			r.Rows[i].Slots = slices.DeleteFunc(r.Rows[i].Slots, func(s slot) bool { return s.At <= r.Cleared })
		}
		if r.First <= r.Cleared {
			r.First = 0
		}
	}
	if o.First > r.Cleared && (r.First == 0 || o.First < r.First) {
		r.First = o.First
		changed = true
	}
	if o.Until > r.Until {
		r.Until = o.Until
		changed = true
	}
	for _, remote := range o.Rows {
		local := r.row(remote.By)
		for _, s := range remote.Slots {
			changed = (s.At > r.Cleared && local.merge(s)) || changed
		}
	}
	return changed
}

// merge merges a slot into the row by taking the larger amounts, and reports whether the row has changed.
func (n *nodeCounts) merge(s slot) (changed bool) {
	i, found := slices.BinarySearchFunc(n.Slots, s.At, func(s slot, at int64) int { return cmp.Compare(s.At, at) })
	if !found {
		n.Slots = slices.Insert(n.Slots, i, s)
		return true
	}
	local := &n.Slots[i]
	changed = s.Added > local.Added || s.Back > local.Back
	local.Added = max(s.Added, local.Added)
	local.Back = max(s.Back, local.Back)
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
	return float64(r.used(r.Per, now)) / float64(max(r.Most, 1))
}
