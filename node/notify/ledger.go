package notify

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
)

// maxResolved limits the entries for ended alerts in a ledger. They keep a node that was down from announcing an
// end again.
const maxResolved = 500

// ledger holds the last notification about each alert that one destination has accepted, by the alert's key.
type ledger map[string]ledgerEntry

// ledgerEntry records one notification about an alert.
type ledgerEntry struct {
	// Version orders the entries for an alert. It is the time in Unix milliseconds, raised if necessary to
	// exceed the previous version.
	Version int64 `json:"version"`
	// Firing is the alert as it was announced, or nil if its end was announced. It is never modified.
	Firing *api.Alert `json:"firing,omitempty"`
	// Causes lists the causes that have been announced for Firing, separated by spaces. Older versions omit it.
	Causes string `json:"causes,omitempty"`
}

// withCause returns the announced causes including the given one, and whether that is new.
func (e ledgerEntry) withCause(cause string) (causes string, isNew bool) {
	if e.Firing == nil {
		return cause, true
	}
	causes = cmp.Or(e.Causes, alert.FailureCause(*e.Firing))
	if cause == "" || slices.Contains(strings.Fields(causes), cause) {
		return causes, false
	}
	return causes + " " + cause, true
}

// merge adopts the newer entries of other, and reports whether there were any.
func (l ledger) merge(other ledger) bool {
	before := maps.Clone(l)
	for key, e := range other {
		if e.Version > l[key].Version {
			l[key] = e
		}
	}
	l.trim()
	return !maps.Equal(before, l)
}

// record adds the changes that the destination has accepted.
func (l ledger) record(changes []alertChange, now time.Time) {
	for _, c := range changes {
		key := c.alert.Key()
		e := ledgerEntry{Version: max(now.UnixMilli(), l[key].Version+1)}
		if c.endedAt.IsZero() {
			e.Firing = &c.alert
			e.Causes = c.causes
		}
		l[key] = e
	}
	l.trim()
}

// trim removes the entries for ended alerts that are older than the newest maxResolved.
func (l ledger) trim() {
	var versions []int64
	for _, e := range l {
		if e.Firing == nil {
			versions = append(versions, e.Version)
		}
	}
	if len(versions) <= maxResolved {
		return
	}
	slices.Sort(versions)
	oldest := versions[len(versions)-maxResolved]
	maps.DeleteFunc(l, func(_ string, e ledgerEntry) bool { return e.Firing == nil && e.Version < oldest })
}
