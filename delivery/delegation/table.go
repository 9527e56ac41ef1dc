package delegation

import (
	"cmp"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"
)

// minPublicCauses is the number of third parties that must fail only on this node before it is blamed without a
// repeated failure.
const minPublicCauses = 3

// Table finds the Causes in a node's records of next hops. It stores none itself, and is safe for concurrent use.
type Table struct {
	Now func() time.Time
	Log *slog.Logger
	// CausesAt returns the Causes for a Cause.Key or a provider's name, and All those of all records.
	CausesAt func(key string) *Causes
	All      func() []*Causes

	size atomic.Int64
}

// NewCauses returns the Causes for a new record. notify is called when Poll has work to do, and must not block.
func (t *Table) NewCauses(notify func()) *Causes {
	return &Causes{table: t, notify: notify, entries: map[string]*entry{}}
}

// IsEmpty reports whether no cause is known. It costs one atomic load.
func (t *Table) IsEmpty() bool { return t.size.Load() == 0 }

// Fault is something that fails on this node and works on another.
type Fault struct {
	Subject, Reason, Helper string
	Since                   time.Time
}

// Faults returns the failures for which this node is to blame, one per subject and oldest first. A single failure at
// a third party is left out, and so is a sporadic one that has not outlasted a hold.
func (t *Table) Faults() []Fault {
	var active []entry
	for _, c := range t.All() {
		c.each(func(e *entry) {
			if e.active && (!e.Sporadic || e.repeated) {
				active = append(active, *e)
			}
		})
	}
	slices.SortFunc(active, func(a, b entry) int { return cmp.Or(a.since.Compare(b.since), cmp.Compare(a.Subject, b.Subject)) })
	var faults []Fault
	listed := map[string]bool{}
	for _, e := range active {
		blamesNode := !e.Public || e.repeated || len(active) >= minPublicCauses
		if blamesNode && !listed[e.Subject] {
			listed[e.Subject] = true
			faults = append(faults, Fault{Subject: e.Subject, Reason: e.firstSummary, Helper: e.helper, Since: e.since})
		}
	}
	return faults
}
