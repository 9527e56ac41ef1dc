package delivery

import (
	"context"
	"time"

	"quorumta/delivery/explain"
	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/recipient"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/verify"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/security/tlspolicy"
)

// Explain returns the reason why each queued recipient of a message is waiting. ok is false if this node does
// not lead the message's shard or the message is not queued.
func (d *Deliverer) Explain(id mail.MessageID) (all []explain.Waiting, ok bool) {
	q, m := d.findMessage(id)
	if m == nil {
		return nil, false
	}
	key := activeQueueKey(q, id)
	c := explain.Case{
		Message: m, Now: q.Now(), ParkedAt: d.activeQueue.ParkingOf(key).Site, Suspensions: d.suspensions, Failures: d.failures.Table,
		Plan: func(n uint32) retry.Plan { return d.retryPlan(q, m, n) }, Warnings: d.rules.Load().Warnings,
		LookupSuspension: d.lookupSuspension, LacksKey: q.LacksKey(&m.Accepted),
	}
	jobs, routing := d.activeQueue.Locate(key)
	for _, j := range jobs {
		job := explain.Job{Recipients: j.Recipients, Site: j.Queue.Site}
		if j.Ticket != nil {
			job.Delegated = j.Ticket.String()
		}
		c.Jobs = append(c.Jobs, job)
	}
	c.Routing = routing
	c.Refused = d.refusedRecipients(m)
	return c.Waiting(), true
}

// maxTracedRecipients limits the recipients traced per message, because each may need DNS queries.
const maxTracedRecipients = 100

// Trace returns the routes of the first maxTracedRecipients queued recipients of a message under the current rules and
// DNS. ok has the same meaning as for Explain.
func (d *Deliverer) Trace(ctx context.Context, id mail.MessageID) (all []explain.Traced, ok bool) {
	q, m := d.findMessage(id)
	if m == nil {
		return nil, false
	}
	r := d.rules.Load()
	sites := map[string]*site.Site{}
	for _, s := range d.sites.All() {
		sites[s.Key()] = s
	}
	t := explain.Tracer{
		Router: r.Router, TLS: r.TLS, Failures: d.failures.Table, Retry: r.Retry, Limits: r.SiteLimits, Profiles: d.ProviderProfiles(), Now: d.o.Now,
		Site:       func(key string) *site.Site { return sites[key] },
		WithEgress: func(x route.Target, f *policy.Input) (route.Target, error) { return d.sites.WithEgress(x, f, id) },
	}
	fields := recipient.HeaderLoader(q, &m.Accepted)
	for i := range m.Recipients {
		n := uint32(i)
		if !m.Recipients[i].Phase.IsQueued() || len(all) == maxTracedRecipients {
			continue
		}
		t.DescribeSuspension = func(s *site.Site) string {
			key := d.suspensions.SuspendedBy(m, n, s)
			if key == "" {
				return ""
			}
			return d.lookupSuspension(key).Describe(key)
		}
		request := recipient.RoutingRequest(m, n, fields)
		request.OverrideHosts, _ = d.suspensions.OverrideHosts(m, n)
		trace, _ := t.Trace(ctx, request, &m.Accepted.Envelope)
		all = append(all, explain.Traced{Recipient: n, Trace: trace})
	}
	return all, true
}

// CalloutOptions returns the options for verifying recipients at the next hop, using delivery's connections and its
// current routers.
func (d *Deliverer) CalloutOptions() verify.Options {
	return verify.Options{
		Sites:  d.sites,
		Router: func() *route.Table { return d.rules.Load().Router },
		TLS:    func() *tlspolicy.Checker { return d.rules.Load().TLS },
		Now:    d.o.Now,
	}
}

// findMessage returns the active leader of the message's shard and the queued message. Both are nil if this
// node does not deliver for the shard, and the message is nil if it is not queued.
func (d *Deliverer) findMessage(id mail.MessageID) (*leader.Leader, *state.Message) {
	q := d.leaderOf(id)
	if q == nil {
		return nil, nil
	}
	m, _ := q.Message(id)
	return q, m
}

// leaderOf returns the active leader of the message's shard, or nil if this node does not deliver for the shard.
func (d *Deliverer) leaderOf(id mail.MessageID) *leader.Leader {
	for _, q := range d.leaders.all() {
		if q.Shard() == id.Shard() {
			return q
		}
	}
	return nil
}

// lookupSuspension returns the suspension or routing override stored under key.
func (d *Deliverer) lookupSuspension(key string) explain.Suspension {
	n, _ := d.o.Queue.GetEntry(key)
	return explain.Suspension{Value: n.Value, By: n.By, Reason: n.Reason, Until: n.Until}
}

// retryPlan applies the retry rules to the last failure of recipient n.
func (d *Deliverer) retryPlan(q *leader.Leader, m *state.Message, n uint32) retry.Plan {
	rules := d.rules.Load()
	r := &m.Recipients[n]
	v := outcome.Verdict{Recipient: n, Outcome: outcome.Deferred, Kind: r.Error, Reply: r.Reply}
	a := outcome.Attempt{Message: m}
	a.FailingSince = func(class retry.Class, n uint32) time.Time {
		if m.Accepted.Resent.OriginalID != "" {
			return time.Time{}
		}
		var f failures.Failure
		switch class {
		case retry.Host:
			f, _, _ = d.failures.FindByReply(r.Host, r.ReplyWithRemark())
		case retry.Address:
			f, _ = d.failures.Get(failures.RecipientKey(rules.Retry, m, n))
		}
		return f.Shifted(d.failures.ClockLag(q.Now())).First
	}
	return rules.Retry.Plan(a.RetryError(&v, r.LastFailed))
}
