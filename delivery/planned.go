package delivery

import (
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/mail"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

const (
	// maxPlannedWait is how long a rate limit, or a suspension without an end, may delay mail without an alert.
	maxPlannedWait = 4 * time.Hour
	// maxCheckedRows limits the due messages of a shard, oldest first, that are checked for a forgotten suspension.
	maxCheckedRows = 20_000
	// overdueSuspensionGrace bridges the time in which parked messages are routed again.
	overdueSuspensionGrace = 45 * time.Second
)

// activeQueueKey returns the key of a message in the active queue.
func activeQueueKey(q *leader.Leader, id mail.MessageID) activequeue.Key {
	return activequeue.Key{Leadership: activequeue.Leadership{Shard: q.Shard(), Term: q.Term()}, ID: id}
}

// IsPlannedWait implements queue.Dispatcher.
func (d *Deliverer) IsPlannedWait(q *leader.Leader, id mail.MessageID, overdue time.Duration) bool {
	key := activeQueueKey(q, id)
	if d.activeQueue.ParkingOf(key).Suspension != "" {
		return true
	}
	jobs, routing := d.activeQueue.Locate(key)
	if len(jobs) == 0 {
		return routing && d.suspensions.HasSuspensions() // parked messages are routed again every minute
	}
	return !slices.ContainsFunc(d.activeQueue.SitesOf(jobs), func(s *site.Site) bool {
		paced := overdue < maxPlannedWait && s.IsPaced()
		return !paced && d.suspensions.SiteSuspensionKey(s) == ""
	})
}

// parking returns the reason for parking a message whose due recipients, including n, are all suspended. Its OverdueAt
// is set if the suspension is indefinite or would outlast the message's retry lifetime.
func (p *preparation) parking(n uint32) *activequeue.Parking {
	reason := &activequeue.Parking{Site: p.suspendedSite, Suspension: p.suspensions.SuspendedBy(p.m, n, nil)}
	if reason.Suspension == "" && p.suspendedSite != nil {
		reason.Suspension = p.suspensions.SiteSuspensionKey(p.suspendedSite)
	}
	if reason.Suspension == "" || p.leader == nil {
		return reason
	}
	entry, _ := p.o.Queue.GetEntry(reason.Suspension)
	start := p.m.At
	if entry.At.After(start) {
		start = entry.At
	}
	lifetime := 2 * maxPlannedWait
	if steps := p.retryPlan(p.leader, p.m, n).Steps; len(steps) > 0 {
		lifetime = steps[len(steps)-1].Cutoff
	}
	switch {
	case entry.Until.IsZero():
		reason.OverdueAt = start.Add(min(lifetime/2, maxPlannedWait))
	case entry.Until.Sub(start) > lifetime:
		reason.OverdueAt = start.Add(lifetime / 2)
	}
	return reason
}

// overdueSuspensionSet remembers the suspensions that have delayed mail for too long. It is safe for concurrent use.
type overdueSuspensionSet struct {
	mu    sync.Mutex
	byKey map[string]overdueSuspension
}

// overdueSuspension records since when a suspension has been too long, and when that was last observed.
type overdueSuspension struct{ since, observed time.Time }

// overdueSuspensions returns for how long each suspension has been delaying mail too long, by its subject and name. It reads only
// the due index.
func (d *Deliverer) overdueSuspensions() map[string]time.Duration {
	found := map[string]overdueSuspension{}
	now := d.o.Queue.Now()
	for _, q := range d.leaders.all() {
		if !d.suspensions.HasSuspensions() {
			break
		}
		for _, row := range q.Due(state.DueRow{}, q.Now(), maxCheckedRows) {
			x := d.activeQueue.ParkingOf(activeQueueKey(q, row.ID))
			if _, known := found[x.Suspension]; !known && !x.OverdueAt.IsZero() && now.After(x.OverdueAt) {
				found[x.Suspension] = overdueSuspension{since: x.OverdueAt, observed: now}
			}
		}
	}
	f := &d.overdueSuspensionCache
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.byKey, func(key string, old overdueSuspension) bool {
		_, current := found[key]
		_, exists := d.o.Queue.GetEntry(key)
		return current || !exists || now.Sub(old.observed) > overdueSuspensionGrace
	})
	maps.Copy(found, f.byKey)
	f.byKey = found
	ages := map[string]time.Duration{}
	for key, x := range found {
		subject, name, _ := suspension.ParseKey(key)
		label := string(subject) + " " + name
		ages[label] = max(ages[label], now.Sub(x.since))
	}
	return ages
}
