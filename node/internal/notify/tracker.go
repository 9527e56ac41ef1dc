package notify

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
)

const (
	// groupWait is how long a change waits for others, so that one incident causes one notification.
	groupWait = 10 * time.Second
	// endWait is how long an alert must be absent before it counts as ended.
	endWait = 20 * time.Second
	// maxChanges limits the alerts in one notification, and maxMissed those that are retained because they
	// ended before the destination could be told of them.
	maxChanges = 100
	maxMissed  = 100
)

// change is the start, the escalation or the end of an alert.
type change struct {
	alert api.Alert
	// ended is when the alert was last active, or zero if it still is.
	ended time.Time
	// missed is set if it has ended before its start was announced.
	missed bool
}

// observation is what this process has seen of an alert.
type observation struct {
	alert       api.Alert
	first, last time.Time
	// inherited is set if the alert is known only from the ledger.
	inherited bool
	// version is that of the ledger's entry when the alert was last active.
	version int64
}

// view is the state of the cluster at one time.
type view struct {
	now time.Time
	// active holds the alerts that any reachable node lists, by key.
	active map[string]api.Alert
	// down names the members that do not respond.
	down []string
}

// lacksReporters reports whether all nodes that raised a are down.
func (v view) lacksReporters(a api.Alert) bool {
	isUp := func(node string) bool { return !slices.Contains(v.down, node) }
	return a.Node != "" && !slices.ContainsFunc(strings.Fields(a.Node), isUp)
}

// tracker computes what one destination has yet to be told.
type tracker struct {
	ledger   ledger
	observed map[string]*observation
}

// observe records the active alerts that the destination wants or has been told of.
func (t *tracker) observe(v view, wants func(api.Alert) bool) {
	for key, e := range t.ledger {
		if e.Firing != nil && t.observed[key] == nil {
			t.observed[key] = &observation{alert: *e.Firing, first: v.now, last: v.now, inherited: true}
		}
	}
	for key, a := range v.active {
		if !wants(a) && t.ledger[key].Firing == nil {
			continue
		}
		first := v.now
		if o := t.observed[key]; o != nil {
			first = o.first
		}
		t.observed[key] = &observation{alert: a, first: first, last: v.now, version: t.ledger[key].Version}
	}
	for _, o := range t.observed {
		// The list of alerts retains those of a node that is down, but only if it has ever had them.
		if o.inherited && v.lacksReporters(o.alert) {
			o.last = v.now
		}
	}
}

// pending returns the changes that the ledger lacks, the most important first. It discards the observations that
// need no further notification.
func (t *tracker) pending(now time.Time) []change {
	var changes, missed []change
	for key, o := range t.observed {
		e := t.ledger[key]
		switch {
		case o.last.Equal(now) && !o.inherited:
			if e.Firing == nil || isWorse(o.alert, *e.Firing) {
				changes = append(changes, change{alert: o.alert})
			}
		case e.Firing == nil && e.Version != o.version: // its end has been announced
			delete(t.observed, key)
		case now.Sub(o.last) < endWait: // too early to consider the alert resolved
		case e.Firing != nil:
			changes = append(changes, change{alert: *e.Firing, ended: o.last})
		case o.inherited || o.last.Sub(o.first) < groupWait:
			delete(t.observed, key)
		default:
			missed = append(missed, change{alert: o.alert, ended: o.last, missed: true})
		}
	}
	slices.SortFunc(missed, compareChanges)
	for i, c := range missed {
		if i < maxMissed {
			changes = append(changes, c)
		} else {
			delete(t.observed, c.alert.Key())
		}
	}
	slices.SortFunc(changes, compareChanges)
	return changes[:min(len(changes), maxChanges)]
}

// isWorse reports whether an alert has become critical or has been revised, compared with an earlier state.
func isWorse(a, earlier api.Alert) bool {
	return (a.Critical && !earlier.Critical) || a.Revision > earlier.Revision
}

// compareChanges orders active alerts before ended ones, critical ones before warnings, and then by their start,
// since the earliest is the likeliest cause.
func compareChanges(a, b change) int {
	return cmp.Or(
		trueFirst(a.ended.IsZero(), b.ended.IsZero()),
		trueFirst(a.alert.Critical, b.alert.Critical),
		a.alert.Since.Compare(b.alert.Since.Time),
		strings.Compare(a.alert.Key(), b.alert.Key()),
	)
}

// trueFirst compares two booleans so that true sorts first.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
