package notify

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
)

const (
	// groupWait is how long a change waits for others, so that one incident causes one notification.
	groupWait = 10 * time.Second
	// quorumWait is added for the loss or return of a quorum, which the alerts about shards follow with a delay.
	quorumWait = 30 * time.Second
	// causeWait is how long a new cause of an announced alert must last.
	causeWait = 30 * time.Second
	// endWait is how long an alert must be absent before it counts as ended.
	endWait = 20 * time.Second
	// maxChanges limits the alerts in one notification, and maxMissed those that are retained because they
	// ended before the destination could be told of them.
	maxChanges = 100
	maxMissed  = 100
)

// alertChange is the start, the escalation or the end of an alert.
type alertChange struct {
	alert api.Alert
	// endedAt is when the alert was last active, or zero if it still is.
	endedAt time.Time
	// missed is set if it has ended before its start was announced.
	missed bool
	// causes becomes ledgerEntry.Causes.
	causes string
}

// observation is what this process has seen of an alert.
type observation struct {
	alert               api.Alert
	firstSeen, lastSeen time.Time
	// causeSince is when the alert's cause last changed.
	causeSince time.Time
	// inherited is set if the alert is known only from the ledger.
	inherited bool
	// version is that of the ledger's entry when the alert was last active.
	version int64
}

// clusterSnapshot is the state of the cluster at one time.
type clusterSnapshot struct {
	now time.Time
	// active holds the alerts that any reachable node lists, by key.
	active map[string]api.Alert
	// down names the members that do not respond.
	down []string
}

// lacksReporters reports whether all nodes that raised a are down.
func (v clusterSnapshot) lacksReporters(a api.Alert) bool {
	isUp := func(node string) bool { return !slices.Contains(v.down, node) }
	return a.Node != "" && !slices.ContainsFunc(strings.Fields(a.Node), isUp)
}

// tracker computes what one destination has yet to be told.
type tracker struct {
	ledger   ledger
	observed map[string]*observation
	// outageAt is when an outage was last active.
	outageAt time.Time
}

// observe records the active alerts that the destination wants or has been told of.
func (t *tracker) observe(snapshot clusterSnapshot, d destination) {
	// Adopt the alerts that have been announced but that this process has not seen.
	for key, e := range t.ledger {
		if e.Firing != nil && t.observed[key] == nil {
			t.observed[key] = &observation{alert: *e.Firing, firstSeen: snapshot.now, lastSeen: snapshot.now, inherited: true}
		}
	}
	for _, a := range snapshot.active {
		if alert.IsOutage(a) {
			t.outageAt = snapshot.now
		}
	}
	for key, a := range snapshot.active {
		old := t.observed[key]
		due := old != nil || alert.IsNotificationDue(a, t.outageAt, snapshot.now)
		if (!d.wants(a) || !due) && t.ledger[key].Firing == nil {
			continue
		}
		a = d.visibleForm(a, t.ledger[key].Firing)
		o := &observation{alert: a, firstSeen: snapshot.now, lastSeen: snapshot.now, causeSince: snapshot.now, version: t.ledger[key].Version}
		if old != nil {
			o.firstSeen = old.firstSeen
			if !old.inherited && alert.FailureCause(old.alert) == alert.FailureCause(a) {
				o.causeSince = old.causeSince
			}
		}
		t.observed[key] = o
	}
	for _, o := range t.observed {
		// The list of alerts retains those of a node that is down, but only if it has ever had them.
		if o.inherited && snapshot.lacksReporters(o.alert) {
			o.lastSeen = snapshot.now
		}
	}
}

// pending returns the changes that the ledger lacks, the most important first. It discards the observations that
// need no further notification.
func (t *tracker) pending(now time.Time) []alertChange {
	var changes, missed []alertChange
	for key, o := range t.observed {
		entry := t.ledger[key]
		switch {
		case o.lastSeen.Equal(now) && !o.inherited:
			// The alert is active: announce it if it is new, is worse or has a lasting new cause.
			causes, isNew := entry.withCause(alert.FailureCause(o.alert))
			if entry.Firing == nil || isWorse(o.alert, *entry.Firing) || (isNew && now.Sub(o.causeSince) >= causeWait) {
				changes = append(changes, alertChange{alert: o.alert, causes: causes})
			}
		case entry.Firing == nil && entry.Version != o.version: // its end has been announced
			delete(t.observed, key)
		case now.Sub(o.lastSeen) < endWait: // too early to consider the alert resolved
		case entry.Firing != nil:
			changes = append(changes, alertChange{alert: *entry.Firing, endedAt: o.lastSeen, causes: entry.Causes})
		case o.inherited || o.lastSeen.Sub(o.firstSeen) < groupWait:
			delete(t.observed, key)
		default:
			// It has ended before its start was announced.
			missed = append(missed, alertChange{alert: o.alert, endedAt: o.lastSeen, missed: true})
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

// compareChanges orders active alerts before ended ones, critical ones before warnings, and then by their reach and
// their start, since the earliest is the likeliest cause.
func compareChanges(a, b alertChange) int {
	return cmp.Or(
		trueFirst(a.endedAt.IsZero(), b.endedAt.IsZero()),
		trueFirst(a.alert.Critical, b.alert.Critical),
		alert.CompareImpact(a.alert, b.alert),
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
