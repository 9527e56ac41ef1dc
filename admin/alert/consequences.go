package alert

import (
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/telemetry/mailflow"
)

const (
	// For aftermath after an outage, sessions that it has stalled can still time out, and DNS errors can still be
	// cached. Another node then delivers that mail, so a node that cannot deliver raises an alert only after postOutageDelay.
	postOutagePeriod = 15 * time.Minute
	postOutageDelay  = 3 * time.Minute
	// failureRetention is how long past failures explain dead letters, which is their default retention.
	failureRetention = 7 * 24 * time.Hour
	// hopSubjectPrefix precedes a host, and routerSubjectPrefix a router, in the subject of a node that cannot deliver.
	hopSubjectPrefix    = "next hop "
	routerSubjectPrefix = "router "
)

// recordFailingMail records which mail does not get through according to a list.
func (w *Watcher) recordFailingMail(list []api.Alert, now time.Time) {
	maps.DeleteFunc(w.failingAt, func(_ string, at time.Time) bool { return now.Sub(at) > failureRetention })
	for _, a := range list {
		neverNotifies := strings.HasPrefix(a.ID, mailBlocked+"/")
		aboutAddress := a.Name == addressUnheld || a.Name == addressContested // no delivery fails
		if a.Impact == "" || neverNotifies || aboutAddress {
			continue
		}
		w.failingAt[mailflow.ReplyCodes(a.Reply)] = now
		if isAlert(a) {
			w.outageAt = now
		}
	}
}

// isReported reports whether a dead letter belongs to failing mail that was listed, or may have been before a restart.
func (w *Watcher) isReported(d DeadLetter) bool {
	listedUntil := w.failingAt[mailflow.ReplyCodes(d.Reply)].Add(quietPeriod)
	return !d.Routine && (d.Since.Before(listedUntil) || d.Since.Before(w.startedAt))
}

// downgradeBootstrapAlerts turns the lack of a quorum into notices while the nodes of a new cluster are being
// installed. It modifies observed in place, and keeps doing so for settleTime after the bootstrap. Open alerts are left
// alone.
func (w *Watcher) downgradeBootstrapAlerts(r *evaluation, observed []api.Alert) {
	if r.cluster.Bootstrapping && r.uptime < setupTime {
		w.bootstrappingAt = r.now
	}
	if r.now.Sub(w.bootstrappingAt) >= settleTime {
		return
	}
	for i, a := range observed {
		if slices.Contains([]string{nodeDown, nodeNotReady, shardWithoutLeader}, a.Name) && !r.open.has(a.ID) {
			observed[i].Notice = true
		}
	}
}

// groupByIncident returns the problems that this node's metrics show, arranged so that one incident is one alert.
// before is the last list, and outageAt when a list last had an alert about mail that does not get through. A problem
// that is probably the consequence of another one, or of a recent outage, becomes a notice.
func (r *evaluation) groupByIncident(measured, before []api.Alert, outageAt time.Time) []api.Alert {
	grouped := slices.Clone(measured)
	for i := range grouped {
		a := &grouped[i]
		host, atHop := strings.CutPrefix(a.Subject, hopSubjectPrefix)
		atHop = atHop && a.Name == nodeCannotDeliver
		if atHop && !r.isConfiguredHost(host) { // there can be one for each domain
			a.ID = nodeCannotDeliver + "/" + a.Node + "/MX hosts"
		}
		if a.Notice || r.open.has(a.ID) {
			continue
		}
		switch {
		case atHop:
			sinceOutage := r.now.Sub(outageAt)
			mayBeLeftOver := sinceOutage < quietPeriod || (sinceOutage < postOutagePeriod && mailflow.ReplyCodes(a.Reply) == "")
			a.Notice = mayBeLeftOver && r.now.Sub(a.Since.Time) < postOutageDelay
		case a.Name == nodeCannotDeliver && strings.HasPrefix(a.Subject, routerSubjectPrefix):
			a.Notice = r.now.Sub(outageAt) < postOutagePeriod && r.now.Sub(a.Since.Time) < postOutageDelay
		case a.Name == nextHopCheckFails:
			a.Notice = slices.ContainsFunc(before, func(b api.Alert) bool { return explainsCheck(b, *a) })
		default:
			causes := ruleNamed(a.Name).FollowsFrom
			a.Notice = slices.ContainsFunc(measured, func(b api.Alert) bool { return slices.Contains(causes, b.Name) })
		}
	}
	return grouped
}

// failsEverywhere reports whether the mail that a node could not deliver now fails on its helpers too. That ends the
// delegation behind the alert a, but repairs nothing. current holds the problems that are observed.
func (r *evaluation) failsEverywhere(a api.Alert, current []api.Alert) bool {
	host, atHop := strings.CutPrefix(a.Subject, hopSubjectPrefix)
	router := mailflow.Scope{Kind: mailflow.Router, Name: strings.TrimPrefix(a.Subject, routerSubjectPrefix)}
	includesMail := func(b api.Alert) bool {
		sameHop := atHop && len(failingSiteNames(b)) > 0 && strings.Contains(b.Subject, host)
		return sameHop || b.ID == flowID(router) || isWideFailure(b)
	}
	// These results precede any entry in the list, and a few messages never get one.
	failsAlike := func(x mailflow.Result) bool {
		f := x.Failure
		sameSource := f.Source == a.Subject || (f.Error == "routing" && x.Router == router.Name)
		return sameSource && mailflow.ReplyCodes(f.Reply) == mailflow.ReplyCodes(a.Reply)
	}
	return slices.ContainsFunc(current, includesMail) ||
		slices.ContainsFunc(r.flow.UnresolvedFailures(mailflow.IncidentQuery{Now: r.now, IsQueued: r.mayHaveMailTo}), failsAlike)
}

// isWideFailure reports whether a is about the delivery of all mail, or of all outside mail.
func isWideFailure(a api.Alert) bool {
	return a.ID == flowID(mailflow.Scope{Kind: mailflow.All}) || a.ID == flowID(mailflow.Scope{Kind: mailflow.Outside})
}

// isConfiguredHost reports whether a host belongs to one of the configured next hops that this node has used.
func (r *evaluation) isConfiguredHost(host string) bool {
	return slices.ContainsFunc(r.localSites, func(x api.Site) bool {
		return isConfigured(&x) && (slices.Contains(x.Hosts, host) || strings.Contains(x.Key, host))
	})
}

// explainsCheck reports whether a problem explains a failing check of a next hop. Checks are rare, so one that was
// explained remains so after the outage has ended.
func explainsCheck(a, check api.Alert) bool {
	if a.Notice {
		return a.ID == check.ID
	}
	host, _, _ := strings.Cut(check.Subject, ":")
	aboutHop := isSiteAlert(a) || (a.Name == nodeCannotDeliver && a.Node == check.Node)
	return isWideFailure(a) || (aboutHop && strings.Contains(a.Subject, host))
}
