package alert

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
)

const (
	// settleTime is how long new leaders may take to observe the problems of their shards.
	settleTime = 40 * time.Second
	// restartTime is how long a restarted node may take to observe its own problems again.
	restartTime = time.Minute
	// idleFaultTime is how long a restarted node that gets no mail is assumed to be still unable to deliver.
	idleFaultTime = time.Hour
	// shardSubjectPrefix precedes a shard's number in a subject.
	shardSubjectPrefix = "shard "
)

// retainer decides whether the alerts that nobody observes any longer have ended.
type retainer struct {
	node string
	// layout describes the leaders and the reporting nodes, and has been the same since stableSince.
	layout      string
	stableSince time.Time
	// missingSince records when each retained alert was last observed.
	missingSince map[string]time.Time
}

// retain returns the alerts from before that are not among the current ones, but have not been shown to be over. It
// marks them as unconfirmed, and records when the leaders or the reporting nodes last changed.
func (k *retainer) retain(r *evaluation, before, current []api.Alert) (kept []api.Alert) {
	layout := fmt.Sprint(r.cluster.Leaders, slices.Sorted(maps.Keys(r.reports)))
	if layout != k.layout || slices.Contains(slices.Collect(maps.Values(r.cluster.Leaders)), "") {
		k.layout = layout
		k.stableSince = r.now
	}
	// A node's notice means that it has been repaired, whereas a destination's means that it is still failing.
	observed := map[string]bool{}
	for _, a := range current {
		observed[a.Key()] = observed[a.Key()] || isAlert(a) || !isShared(a)
	}
	missingSince := map[string]time.Time{}
	for _, a := range before {
		since := cmp.Or(k.missingSince[a.Key()], r.now)
		if a.Notice || observed[a.Key()] || k.hasEnded(r, a, current, r.now.Sub(since)) {
			continue
		}
		missingSince[a.Key()] = since
		a.Unconfirmed = true
		if a.Node == k.node && (a.Name == memoryLow || a.Name == descriptorsLow) {
			a.Impact = "" // the node has restarted, and the verdict must not say that it still refuses clients
		}
		kept = append(kept, a)
	}
	k.missingSince = missingSince
	return kept
}

// isSettled reports whether every shard has had the same leader for long enough to report its problems.
func (k *retainer) isSettled(now time.Time) bool { return now.Sub(k.stableSince) >= settleTime }

// hasEnded reports whether the alert a is over, given that no node has observed it for missingFor. current holds the
// problems that are observed.
func (k *retainer) hasEnded(r *evaluation, a api.Alert, current []api.Alert, missingFor time.Duration) bool {
	switch {
	case IsNoticeRule(a.Name): // an older version has raised it
		return true
	case a.Name == nodeCannotDeliver && a.Node == k.node && r.failsEverywhere(a, current):
		return false
	case a.Name == nodeCannotDeliver && a.Node == k.node && a.Unconfirmed && r.now.Sub(a.Since.Time) < r.uptime:
		// The previous case has retained it, not a restart. Another node may know of later failures.
		return r.conditionDuration("repaired/"+a.ID) >= 2*fetchInterval
	case a.Name == keepalivedFails && a.Node == k.node:
		return r.isKeepalivedRepaired(a)
	case !isShared(a) && a.Node == k.node:
		return !a.Unconfirmed || r.hasEndedWithRestart(a)
	case !isShared(a):
		_, reported := r.reports[a.Node]
		_, member := r.cluster.Peers[a.Node]
		return reported || !member
	case isSiteAlert(a) && hasDelivery(r.sites, a.Since.Time, func(x api.Site) bool { return x.Key == a.Subject }):
		// A hop that refuses to relay still accepts its own domains, so a new leader needs time to try.
		return k.isSettled(r.now) || missingFor >= 2*fetchInterval
	case isSiteAlert(a):
		return k.isSettled(r.now) && missingFor >= quietPeriod && !r.mayHaveMailFor(a)
	case a.Name == mailFails:
		return missingFor >= 2*fetchInterval // another node may know of later failures
	case a.Name == singleCopy:
		return missingFor >= fetchInterval // every node observes it, whichever nodes lead
	case a.Name == deadLetters:
		return r.deadLetters != nil && r.deadLetters.complete
	case a.Name == shardWithoutLeader:
		for shard, leader := range r.cluster.Leaders {
			if a.Subject == fmt.Sprint(shardSubjectPrefix, shard) {
				return leader != ""
			}
		}
	case a.Name == nodeDown, ruleNamed(a.Name).Derived && a.Name != mailIsOld:
		return true // every node has the evidence for these
	}
	return k.isSettled(r.now)
}

// hasEndedWithRestart reports whether an alert is over that this node had before it restarted.
func (r *evaluation) hasEndedWithRestart(a api.Alert) bool {
	host, atHop := strings.CutPrefix(a.Subject, hopSubjectPrefix)
	switch {
	case a.Name == cannotRestart: // the restart has disproved it
		return true
	case r.uptime < restartTime:
		return false
	case a.Name != nodeCannotDeliver || !atHop || r.uptime >= idleFaultTime:
		return true
	}
	return hasDelivery(r.localSites, a.Since.Time, func(x api.Site) bool { return slices.Contains(x.Hosts, host) })
}

// hasDelivery reports whether a matching destination has accepted mail after the given time.
func hasDelivery(sites []api.Site, after time.Time, match func(api.Site) bool) bool {
	return slices.ContainsFunc(sites, func(x api.Site) bool {
		return match(x) && x.Recent != nil && x.Recent.DeliveredAt != nil && x.Recent.DeliveredAt.After(after)
	})
}
