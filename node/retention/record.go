// Package retention makes the nodes agree on how long the cluster retains data, so that one node's file cannot delete
// what the others retain.
//
// The limits in force are a cluster item, which backups carry. Any node raises a limit to its own setting. A limit
// falls only to the highest setting among the members, never during a trial, and each reduction is audited.
package retention

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"quorumta/config"
	"quorumta/config/value"
)

// Key names a limit by its configuration key.
type Key string

// The limits. AuditSize is in bytes, and the others are durations.
const (
	History     Key = "keep.history"
	Content     Key = "keep.content"
	Undelivered Key = "keep.undelivered"
	Failed      Key = "keep.failed"
	Refused     Key = "keep.refused"
	Audit       Key = "keep.audit"
	AuditSize   Key = "keep.audit_size"
)

// auditDelay is how long a reduction of the audit log waits, so that an administrator cannot erase records before
// anyone has read them.
const auditDelay = 24 * time.Hour

// format returns a value of the key as the configuration would have it.
func (k Key) format(n int64) string {
	const day = int64(24 * time.Hour)
	switch {
	case k == AuditSize:
		return value.Size(n).String()
	case n > 0 && n%day == 0:
		return fmt.Sprintf("%dd", n/day)
	}
	return time.Duration(n).String()
}

// Limits holds a value for each key.
type Limits map[Key]int64

// ConfiguredLimits returns the limits that a configuration sets.
func ConfiguredLimits(f *config.File) Limits {
	return Limits{
		History:     int64(f.Keep.History),
		Content:     int64(f.Keep.Content),
		Undelivered: int64(f.Keep.Undelivered),
		Failed:      int64(f.Keep.Failed),
		Refused:     int64(f.Keep.Refused),
		Audit:       int64(f.Keep.Audit),
		AuditSize:   int64(f.Keep.AuditSize),
	}
}

// raisedTo returns the higher value for each key.
func (l Limits) raisedTo(other Limits) Limits {
	raised := Limits{}
	maps.Copy(raised, l)
	for key, value := range other {
		raised[key] = max(raised[key], value)
	}
	return raised
}

// record is the label of the cluster item, in JSON.
type record struct {
	// Cluster is the ID of the cluster that wrote the record. A restored or recovered cluster has another.
	Cluster string            `json:"cluster"`
	Limits  Limits            `json:"limits"`
	Pending map[Key]reduction `json:"pending,omitempty"`
}

// reduction is a lower setting that is not in force yet.
type reduction struct {
	To int64 `json:"to"`
	// DueUnix is in Unix seconds. It is 0 for the setting with which a restored cluster has started. That may be a default
	// that nobody chose, so it never comes into force.
	DueUnix int64 `json:"due,omitempty"`
}

// Change describes a step of a reduction, for the audit log.
type Change struct {
	Key             Key
	Action, Details string
}

// equal reports whether two records are the same.
func (r record) equal(other record) bool {
	return r.Cluster == other.Cluster && maps.Equal(r.Limits, other.Limits) && maps.Equal(r.Pending, other.Pending)
}

// advance returns the record that follows r at now, given the limits that the members of a cluster have configured, and
// the changes to audit. Increases apply at once. A reduction of the audit log's limits is delayed, and one in a record
// that was restored from another cluster is ignored.
func (r record) advance(cluster string, configured Limits, now time.Time) (record, []Change) {
	next := record{Cluster: cluster, Limits: r.Limits.raisedTo(configured), Pending: map[Key]reduction{}}
	var changes []Change
	for _, key := range slices.Sorted(maps.Keys(configured)) {
		to := configured[key]
		pending, isPending := r.Pending[key]
		sameReduction := isPending && pending.To == to
		details := "from " + key.format(r.Limits[key]) + " to " + key.format(to)
		switch {
		case to >= r.Limits[key]:
			if isPending && pending.DueUnix != 0 {
				changes = append(changes, Change{key, "retention reduction canceled", "now " + key.format(to)})
			}
		case sameReduction && (pending.DueUnix == 0 || now.Unix() < pending.DueUnix):
			// DueUnix is 0 for a reduction that is ignored.
			next.Pending[key] = pending
		case !sameReduction && r.Cluster != cluster:
			next.Pending[key] = reduction{To: to}
			changes = append(changes, Change{key, "retention reduction ignored", details + "; the restored limit applies until the setting changes"})
		case !sameReduction && (key == Audit || key == AuditSize):
			due := now.Add(auditDelay)
			next.Pending[key] = reduction{To: to, DueUnix: due.Unix()}
			changes = append(changes, Change{key, "retention reduction scheduled", details + "; at " + due.UTC().Format(time.RFC3339)})
		default:
			next.Limits[key] = to
			changes = append(changes, Change{key, "retention reduced", details})
		}
	}
	return next, changes
}
