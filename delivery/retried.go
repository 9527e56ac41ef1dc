package delivery

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/site"
	"quorumta/internal/netutil"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// handleOperatorRetries clears, on all nodes, the backoff of the hosts that operator-retried messages are
// waiting for, and moves their jobs out of the queues of next hops that they have left. Parked messages are
// routed again. It runs until ctx is canceled.
func (d *Deliverer) handleOperatorRetries(ctx context.Context, q *leader.Leader) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.RetrySignal():
		}
		hosts := map[string]bool{}
		misplaced := map[*activequeue.Job]bool{}
		l := d.newLocator()
		retried, complete := q.TakeRetried()
		for _, id := range retried {
			if m, ok := q.Message(id); ok {
				jobs, _ := d.activeQueue.Locate(activeQueueKey(q, id))
				sites := d.activeQueue.SitesOf(jobs)
				collectHosts(hosts, m, sites)
				l.collectMisplaced(ctx, misplaced, m, jobs, sites)
			}
		}
		d.activeQueue.Withdraw(misplaced)
		d.Retry(hosts)
		if !complete {
			d.activeQueue.Unpark()
			continue
		}
		// A bulk retry arrives in many batches, so each must leave the other parked messages alone.
		for _, id := range retried {
			if key := activeQueueKey(q, id); d.activeQueue.UnparkOne(key) {
				d.routeNew(ctx, key)
			}
		}
	}
}

// collectMisplaced adds the jobs of m to misplaced whose recipients no longer go to the job's destination in sites.
func (l *locator) collectMisplaced(ctx context.Context, misplaced map[*activequeue.Job]bool, m *state.Message, jobs []*activequeue.Job, sites []*site.Site) {
	if len(jobs) == 0 {
		return
	}
	hops := map[uint32][]string{}
	for _, w := range l.locate(ctx, m) {
		hops[w.Recipient] = w.Hops
	}
	for i, j := range jobs {
		hasLeft := func(n uint32) bool {
			if j.Ticket != nil { // the job is in the queue of a cause, not of a destination
				hosts, _ := l.suspensions.OverrideHosts(m, n)
				return len(hosts) > 0
			}
			return len(hops[n]) > 0 && !slices.Contains(hops[n], netutil.NextHopKey(sites[i].Key()))
		}
		if j.Session == nil && slices.ContainsFunc(j.Recipients, hasLeft) {
			misplaced[j] = true
		}
	}
}

// collectHosts adds the names of the hosts that m is waiting for to hosts. sites holds the destinations of its jobs.
func collectHosts(hosts map[string]bool, m *state.Message, sites []*site.Site) {
	for _, s := range sites {
		addHostNames(hosts, s)
	}
	for i := range m.Recipients {
		if r := &m.Recipients[i]; r.Phase.IsQueued() && r.Host != "" {
			hosts[strings.ToLower(r.Host)] = true
		}
	}
}

// Retry makes all nodes try the given hosts immediately, even if they are known to be failing. The keys are
// lowercase host names or destination keys.
func (d *Deliverer) Retry(hosts map[string]bool) {
	if len(hosts) > 0 {
		d.failures.Retry(hosts)
		d.retryLocally(hosts)
	}
}

// RetryPastCutoff is Retry for the hosts whose mail bounces without an attempt. No queued mail may be left to name them.
func (d *Deliverer) RetryPastCutoff() {
	hosts := map[string]bool{}
	for name := range d.failures.HostsPastCutoff() {
		hosts[name] = true
	}
	d.Retry(hosts)
}

// retryLocally carries out an operator's retry on this node.
func (d *Deliverer) retryLocally(hosts map[string]bool) {
	names := maps.Clone(hosts)
	for _, s := range d.sites.Matching(hosts) {
		if hosts[strings.ToLower(s.Key())] {
			addHostNames(names, s)
		}
	}
	d.sites.Logins().Resume(func(hostPort string) bool {
		name, _, _ := net.SplitHostPort(hostPort)
		return names[name]
	})
	d.endBackoff(hosts)
}

// retryAfterReload lets the configured hosts that refuse sessions be tried again, since a reload may bring a new route,
// password or CA. The login budget withholds a rejected password that has not changed.
func (d *Deliverer) retryAfterReload() {
	hosts := map[string]bool{}
	for _, s := range d.sites.All() {
		cause, failing := s.Failing()
		refused := slices.Contains([]event.ErrorKind{event.ErrorAuth, event.ErrorTLS, event.ErrorTLSRequired, event.ErrorGreeting}, cause.Kind)
		if failing && refused && s.HasConfiguredHosts() {
			addHostNames(hosts, s)
		}
	}
	if len(hosts) > 0 {
		d.endBackoff(hosts)
	}
	expired := map[string]bool{}
	for name, kind := range d.failures.HostsPastCutoff() {
		if kind != event.ErrorAuth { // a retry would send the old password again
			expired[name] = true
		}
	}
	d.Retry(expired)
	d.activeQueue.Unpark()
}

// addHostNames adds the lowercase host names of a destination to hosts.
func addHostNames(hosts map[string]bool, s *site.Site) {
	_, names := s.Names()
	for _, name := range names {
		hosts[strings.ToLower(name)] = true
	}
}

// endBackoff clears this node's backoff for the hosts and probes them now.
func (d *Deliverer) endBackoff(hosts map[string]bool) {
	d.sites.Resume(hosts)
	d.failures.waiting.CheckNow(hosts, d.o.Now())
}
