package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/internal/netutil"
	"quorumta/telemetry/mailflow"
)

const (
	// A configured next hop raises an alert once it has refused us for refusalDelay, or has otherwise accepted
	// nothing for outageDelay. The failure of any destination is exported after longOutage.
	refusalDelay = 20 * time.Second
	outageDelay  = time.Minute
	longOutage   = time.Hour
	// silenceDelay replaces outageDelay while sessions only wait for a reply. Gateways that scan mail can take more than
	// a minute and then accept it, and a host that hangs must still be reported within two.
	silenceDelay = 95 * time.Second
	// maxReportedSites limits both the configured and the other destinations that a node reports unasked.
	maxReportedSites = 100
	// maxThirdPartyAlerts limits the exported notices about other destinations, since there can be one per domain.
	maxThirdPartyAlerts = 10
)

// isSiteAlert reports whether a is about a destination.
func isSiteAlert(a api.Alert) bool {
	return slices.Contains([]string{nextHopRefuses, nextHopDefers, nextHopDown, siteFails}, a.Name)
}

// isConfigured reports whether site is a configured next hop or a local transport, as opposed to a third party.
func isConfigured(site *api.Site) bool {
	return len(site.Hosts) == 0 || (site.Recent != nil && site.Recent.Configured)
}

// hasRecentFailure reports whether a node's last attempt at site has failed, and that still matters.
func hasRecentFailure(site *api.Site) bool {
	return site.Hang != nil || ((site.FailingSince != nil || sitestate.LastFailure(site) != nil) && (site.Recent == nil || !site.Recent.Stale))
}

// isTransactionError reports whether errors of a kind are a reply to a sender, recipient or message.
func isTransactionError(kind string) bool {
	return slices.Contains([]string{"sender", "recipient", "content", "quota"}, kind)
}

// isSessionError reports whether errors of a kind occur before the host has seen a sender.
func isSessionError(kind string) bool {
	return slices.Contains([]string{"connect", "refused", "timeout_connect", "greeting", "tls", "tls_required", "auth_failed"}, kind)
}

// selectSites returns the destinations for a report, worst first. It reorders all. It selects the requested ones, and
// up to maxReportedSites each of configured next hops and recently failed third parties.
func selectSites(all []api.Site, requestedKeys []string) (selected []api.Site) {
	weight := func(x *api.Site) int {
		switch {
		case sitestate.IsProblem(x):
			return 2 + x.Waiting
		case hasRecentFailure(x):
			return 1
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b api.Site) int { return cmp.Compare(weight(&b), weight(&a)) })
	countByConfigured := map[bool]int{}
	for _, x := range all {
		configured := isConfigured(&x)
		worthReporting := (configured || hasRecentFailure(&x)) && countByConfigured[configured] < maxReportedSites
		if worthReporting || slices.Contains(requestedKeys, x.Key) {
			countByConfigured[configured]++
			selected = append(selected, x)
		}
	}
	return selected
}

// failingSiteKeys returns the keys of each node's worst destinations, and of those that have an alert in the list.
func failingSiteKeys(byNode map[string]*api.Sites, list []api.Alert) (keys []string) {
	for _, s := range byNode {
		for _, x := range s.Sites[:min(len(s.Sites), maxReportedSites)] {
			if hasRecentFailure(&x) {
				keys = append(keys, x.Key)
			}
		}
	}
	for _, a := range list {
		if isAlert(a) && isSiteAlert(a) {
			keys = append(keys, a.Subject)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// siteProblems returns the entries for the destinations that accept no mail.
func (r *evaluation) siteProblems() (found []api.Alert) {
	thirdParties := 0
	for _, site := range r.sites {
		suspended := site.MailSuspended
		site.MailSuspended = false // a suspension repairs nothing
		if sitestate.Of(&site) == sitestate.Limiting && isConfigured(&site) && !suspended {
			found = append(found, r.newOutage(&site).limitNotice())
		}
		if !sitestate.IsProblem(&site) || (r.isSuspended(site.Key) && !r.open.has(api.SiteProblemID(site.Key))) {
			continue
		}
		o := r.newOutage(&site)
		ruleNames := r.alertNames(o)
		if len(ruleNames) > 0 && !isConfigured(&site) {
			thirdParties++
			if thirdParties > maxThirdPartyAlerts {
				ruleNames = nil
			}
		}
		for _, name := range ruleNames {
			a := o.alert(name, r.queued)
			// Rejected content is not critical if it all comes from one sender.
			a.Critical = a.Critical && (o.last.Error != "content" || !r.flow.RejectsOnlyOneSender(failingSiteNames(a), o.since))
			if suspended {
				a.Action = api.SuspendedOutageAdvice
			}
			found = append(found, a)
		}
		if len(ruleNames) == 0 && !suspended {
			found = append(found, o.notice())
		}
	}
	return found
}

// outage describes a destination that has a problem.
type outage struct {
	site  *api.Site
	id    string
	since time.Time
	// last is the failure that explains the problem.
	last api.SiteReply
}

// newOutage returns the outage of a destination that has a problem: when it began, and the reply that best explains it.
func (r *evaluation) newOutage(site *api.Site) *outage {
	o := &outage{site: site, id: api.SiteProblemID(site.Key), since: r.now}
	recent := cmp.Or(site.Recent, &api.SiteOutcomes{})
	if start := cmp.Or(site.FailingSince, recent.Since); start != nil && !start.IsZero() {
		o.since = start.Time
	}
	o.since = r.open.start(o.id, o.since)
	if site.Hang != nil {
		o.last = api.SiteReply{Error: site.Hang.Error, Reply: sitestate.NotResponding}
		return o
	}
	if state := sitestate.Of(site); state != sitestate.Failing && state != sitestate.Limiting {
		o.last = *sitestate.LastFailure(site)
		return o
	}
	_, reply, _ := strings.Cut(site.Reason, ": ")
	isLater := func(s api.SiteReply) bool {
		return isTransactionError(recent.Error) && !s.Ordinary && s.At.After(o.since)
	}
	// Prefer the recorded reply that matches site.Reason, and otherwise the newest unusual one since the outage began.
	i := slices.IndexFunc(recent.Replies, func(s api.SiteReply) bool {
		return s.Reply == reply || (isLater(s) && mailflow.ReplyCodes(s.Reply) == mailflow.ReplyCodes(reply))
	})
	if i < 0 {
		i = slices.IndexFunc(recent.Replies, isLater)
	}
	o.last = api.SiteReply{Error: recent.Error, Reply: reply}
	if i >= 0 {
		o.last = recent.Replies[i]
	}
	return o
}

// alertNames returns the rules that an outage matches, the most specific one first. Delivery decides whether the
// destination as a whole is failing.
func (r *evaluation) alertNames(o *outage) (names []string) {
	site := o.site
	if sitestate.Of(site) != sitestate.Failing {
		return nil
	}
	age := r.now.Sub(o.since)
	// A few hanging sessions may be the fault of their messages, and a slow host may still reply.
	if site.Hang != nil && (!isOutage(site) || age < silenceDelay) && !r.open.has(o.id) {
		return nil
	}
	isUncertain := o.isContradicted() && !r.open.has(o.id) && r.conditionDuration(o.id) < outageDelay
	if isConfigured(site) && !isUncertain {
		limited := site.Recent != nil && site.Recent.Limited
		defers := (limited || isTransactionError(o.last.Error)) && strings.HasPrefix(o.last.Reply, "4")
		if defers && age >= outageDelay {
			names = append(names, nextHopDefers)
		}
		if !defers && site.Recent != nil && site.Recent.Refusing && age >= refusalDelay {
			names = append(names, nextHopRefuses)
		}
		if age >= outageDelay {
			names = append(names, nextHopDown)
		}
	}
	if age >= longOutage {
		names = append(names, siteFails)
	}
	return names
}

// isOutage reports whether the hanging sessions of site cannot be blamed on a few messages.
func isOutage(site *api.Site) bool {
	return site.Hang.Sessions+site.Waiting >= sitestate.MinConsecutiveFailures
}

// isContradicted reports whether some node has delivered to the destination since another one began to fail.
// That node may not have tried again since the repair.
func (o *outage) isContradicted() bool {
	recent := o.site.Recent
	return recent != nil && recent.DeliveredAt != nil && recent.DeliveredAt.After(o.since)
}

// displayName returns the destination's hosts, without the settings that complete its key.
func (o *outage) displayName() string {
	return netutil.NextHopLabel(o.site.Key)
}

// reply returns as much of the last reply as cannot quote a message.
func (o *outage) reply() string {
	switch {
	case o.last.Summary != "":
		return o.last.Summary
	case o.last.Error == "content", o.last.Error == "":
		return mailflow.ReplyCodes(o.last.Reply)
	}
	return o.last.Reply
}

// alert returns the named alert for the outage.
func (o *outage) alert(name string, queued QueueCounts) api.Alert {
	a := newDerivedAlert(name, o.id, o.displayName(), o.reply(), o.since)
	a.Subject = o.site.Key
	if name == nextHopDown && mailflow.ReplyCodes(a.Reply) != "" { // the host is running
		a.Action = ruleNamed(nextHopDefers).Action
	}
	if isConfigured(o.site) && sitestate.Of(o.site) == sitestate.Failing {
		a.Impact = api.VerdictNotDeliveredTo + o.displayName()
	}
	a.Action = cmp.Or(api.AdviceFor(o.last.Error, o.last.Reply), a.Action)
	if sitestate.Of(o.site) == sitestate.Rejecting {
		a.Action = "These recipients bounce. To keep further mail queued, suspend or reroute the destination. Then fix the cause that the reply names, and resume it."
	}
	if name == nextHopDown {
		a.Count = queued.Due + queued.Deferred
	}
	if a.Count > 1 {
		a.Action = describeQueueSize(a.Count) + a.Action
	}
	return a
}

// describeQueueSize returns the sentence with which a notification gives an upper bound for the waiting mail.
func describeQueueSize(messages uint64) string {
	return fmt.Sprintf("%d messages are waiting, for this host or others. ", messages)
}

// withoutQueueSize returns a copy of a list without those upper bounds, because a status has the exact amounts.
func withoutQueueSize(list []api.Alert) []api.Alert {
	list = slices.Clone(list)
	for i := range list {
		if a := &list[i]; a.IsAboutSite() {
			a.Action = strings.TrimPrefix(a.Action, describeQueueSize(a.Count))
			a.Count = 0
		}
	}
	return list
}

// notice returns the entry for an outage that raises no alert.
func (o *outage) notice() api.Alert {
	a := o.alert(siteFails, QueueCounts{})
	a.Name = "QuorumtaSiteTrouble"
	a.Summary = "Destination " + o.displayName() + " is " + string(sitestate.Of(o.site))
	if o.site.Hang != nil {
		a.Summary = "Destination " + o.displayName() + " is not responding"
	}
	return a
}
