package alert

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/telemetry/mailflow"
)

// The backlog is a scan of the queue. It is read every backlogInterval while it is needed, and every
// slowBacklogInterval if the scan times out. While the number of deferred messages stays the same, the interval is at
// least pausePerDeferred for each of them, up to slowBacklogInterval.
const (
	backlogInterval     = 15 * time.Second
	slowBacklogInterval = 5 * time.Minute
	pausePerDeferred    = 20 * time.Millisecond
)

// fetchBacklog updates the backlog if mail is deferred, or an alert depends on it.
func (w *Watcher) fetchBacklog(ctx context.Context) {
	observed := &w.observations
	suspended := uint64(0) // such mail becomes due after a repair, and must not revive the failure
	if observed.backlog != nil {
		for _, d := range observed.backlog.Domains {
			suspended += uint64(d.Suspended)
		}
	}
	needed := observed.queued.Deferred+suspended > 0 || slices.ContainsFunc(w.list, func(a api.Alert) bool {
		return a.Name == mailFails || (a.Unconfirmed && isSiteAlert(a))
	})
	if !needed || w.o.Backlog == nil {
		observed.backlog = nil
		return
	}
	// While the number of deferred messages is unchanged, refresh less often the more there are.
	countUnchanged := observed.backlog != nil && observed.queued.Deferred == observed.backlogDeferred
	pause := min(time.Duration(max(observed.queued.Deferred, suspended))*pausePerDeferred, slowBacklogInterval)
	if time.Now().Before(observed.nextBacklog) || (countUnchanged && time.Since(observed.backlogAt) < pause) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	backlog, err := w.o.Backlog(ctx)
	observed.backlog = nil
	observed.nextBacklog = time.Now().Add(backlogInterval)
	switch {
	case err == nil && len(backlog.Missing) == 0:
		observed.backlog = backlog
		observed.backlogAt = time.Now()
		observed.backlogDeferred = observed.queued.Deferred
	case errors.Is(ctx.Err(), context.DeadlineExceeded) && w.retainer.isSettled(time.Now()):
		observed.nextBacklog = time.Now().Add(slowBacklogInterval)
	}
}

// backlogProblems returns the notices for mail that is deferred before it reaches any destination.
func (r *evaluation) backlogProblems() (found []api.Alert) {
	if r.backlog == nil {
		return nil
	}
	for _, d := range r.backlog.Domains {
		step := "routing"
		reply := "" // the error of a router's expression can quote the message
		switch {
		case d.Deferred == 0:
			continue
		case d.Error == "internal" && mailflow.ReplyCodes(d.Reply) != "":
			step = "message preparation"
			reply = d.Reply
		case d.Error != "routing":
			continue
		}
		id := mailBlocked + "/" + step
		if slices.ContainsFunc(found, func(a api.Alert) bool { return a.ID == id }) {
			continue
		}
		duration := r.conditionDuration(id)
		a := newDerivedAlert(mailBlocked, id, step, reply, r.now.Add(-duration))
		if d.Error == "routing" { // any third party's DNS can cause that
			a.Name = "QuorumtaRoutingTrouble"
			a.Summary = "Mail to " + d.Domain + " is deferred because it cannot be routed"
			a.Action = api.AdviceFor(d.Error, d.Reply)
			r.nameFailingRouter(&a)
		}
		found = append(found, a)
	}
	return found
}

// nameFailingRouter gives the notice about routing an impact if the relay is at fault, and the router's latest mail
// is still deferred. A smarthost that does not exist has no site that could fail, and a quiet relay has too little
// mail for an incident.
func (r *evaluation) nameFailingRouter(a *api.Alert) {
	for _, x := range r.flow.UnresolvedFailures(mailflow.IncidentQuery{Now: r.now, IsQueued: r.mayHaveMailTo}) {
		isWaiting := func(d api.DomainBacklog) bool {
			return d.Deferred > 0 && d.Error == "routing" && strings.EqualFold(d.Domain, x.Domain)
		}
		if x.Failure.Local && x.Failure.Error == "routing" && slices.ContainsFunc(r.backlog.Domains, isWaiting) {
			a.Impact = "Mail to " + x.Domain + " is deferred: router " + x.Router + " cannot route it"
			a.Summary = a.Impact
			return
		}
	}
}

// mayHaveMailTo reports whether mail to a domain may still be queued, and be tried.
func (r *evaluation) mayHaveMailTo(domain string) bool {
	if r.backlog == nil {
		return r.queued.Due+r.queued.Deferred > 0 || !r.settled
	}
	// A truncated list of domains cannot rule the domain out.
	return r.backlog.Count > len(r.backlog.Domains) || slices.ContainsFunc(r.backlog.Domains, func(d api.DomainBacklog) bool {
		return strings.EqualFold(d.Domain, domain) && !d.IsStopped()
	})
}

// isStopped reports whether operators have suspended or held all failed mail to a domain.
func (r *evaluation) isStopped(domain string) bool {
	return r.backlog != nil && slices.ContainsFunc(r.backlog.Domains, func(d api.DomainBacklog) bool {
		return strings.EqualFold(d.Domain, domain) && d.IsStopped()
	})
}

// mayHaveMailFor reports whether mail may still be deferred because of a destination's problem.
func (r *evaluation) mayHaveMailFor(a api.Alert) bool {
	return r.backlog == nil || slices.ContainsFunc(r.backlog.Domains, func(d api.DomainBacklog) bool {
		sameHost := strings.Contains(strings.ToLower(a.Subject), strings.ToLower(d.Host))
		atSite := d.Error != "routing" && d.Error != "internal"
		return d.Deferred > 0 && atSite && sameHost && mailflow.ReplyCodes(d.Reply) == mailflow.ReplyCodes(a.Reply)
	})
}
