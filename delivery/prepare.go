package delivery

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/goroutine"
	"quorumta/internal/netutil"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// preparation takes the due recipients of one message through routing and into the per-destination queues.
type preparation struct {
	*Deliverer
	key activequeue.Key
	// leader is the shard's active leader. It is nil if leadership ended during routing.
	leader *leader.Leader
	// m is the message, and read is the local time at which it was read.
	m      *state.Message
	readAt time.Time
	// due lists the recipients to prepare.
	due []uint32
	// deadline is when the message must be routed again, whatever it is waiting for.
	deadline time.Time
	// suspendedCount counts the recipients blocked by a suspension, and by is the suspended destination, if any.
	suspendedCount int
	suspendedSite  *site.Site
	// suspicion says whether the message may have crashed other processes.
	suspicion leader.Suspicion
	// session is set if this node prepares the message as a helper. leader is then only a follower.
	session *delegation.Session
	// span is the span of the routing.
	span trace.SpanContext
}

// prepare routes the due recipients of m and creates their jobs. It reports whether the message must be routed
// again at once. If routing panics, the recipients are deferred.
func (d *Deliverer) prepare(ctx context.Context, key activequeue.Key, m *state.Message, due []uint32, readAt time.Time) (reroute bool) {
	defer func() {
		err := goroutine.ReportPanic(d.o.Log, "routing of "+string(key.ID), recover())
		q := d.leaders.get(key.Leadership)
		if err == nil || q == nil {
			return
		}
		verdicts := make([]outcome.Verdict, len(due))
		for i, n := range due {
			verdicts[i] = outcome.Verdict{Recipient: n, Outcome: outcome.Deferred, Kind: event.ErrorInternal, Reply: mail.Reply{Text: err.Error()}}
		}
		d.workers.NewAttempt(q, m, nil).Record(verdicts)
	}()
	p := preparation{Deliverer: d, key: key, leader: d.leaders.get(key.Leadership), m: m, readAt: readAt, due: due}
	return p.leader != nil && p.run(ctx)
}

// run performs all steps that precede a delivery attempt. It reports whether aliases were expanded, in which
// case the message must be routed again at once.
func (p *preparation) run(ctx context.Context) (reroute bool) {
	if release := p.m.Accepted.NotBefore(); release.After(p.leader.Now()) {
		p.restoreRelease(ctx, release)
		return false
	}
	p.due = p.handleOverdue(p.leader, p.m, p.due)
	if len(p.due) == 0 || !p.gatherDSNs(ctx, p.key, p.leader, p.m) {
		return false
	}
	p.suspicion = p.leader.Suspicion(p.m)
	allDue := p.due
	p.due = p.suspensions.Unsuspended(p.m, p.due)
	p.suspendedCount = len(allDue) - len(p.due)

	p.deadline = p.Deliverer.deadline(p.leader, p.m)
	p.due = p.delegateSlowRoutes(p.due)
	routed := p.routeTraced(ctx)
	if ctx.Err() != nil {
		return false
	}
	p.leader = p.leaders.get(p.key.Leadership)
	if p.leader != nil {
		p.recordUnrouted(routed.Unrouted)
		reroute = p.expand(ctx, routed.Expanded)
	}
	if reroute {
		routed.PostponeSandboxMailbox()
	}
	for i := range routed.Groups {
		p.makeJobs(&routed.Groups[i])
	}
	p.traceSuspension(allDue)
	if p.suspendedCount == len(allDue) {
		p.activeQueue.Park(p.key, p.parking(allDue[0]), p.deadline)
	}
	return reroute
}

// restoreRelease makes recipients of a scheduled message wait for its release time again, whatever has made
// them due early. All routing and delivery passes through run, so this is the one place that enforces the
// release time (PROTOCOL 59).
func (p *preparation) restoreRelease(ctx context.Context, release time.Time) {
	attempt := event.Attempt{Node: p.o.Process.Node, Reply: mail.Reply{Text: "the sender scheduled the message for later delivery"}}
	deferred := &event.Deferred{Recipients: p.due, Attempt: attempt, Due: release}
	if err := p.o.Queue.CommitOutcome(ctx, queue.Outcome{ID: p.key.ID, Events: []event.Event{deferred}}); err != nil {
		p.o.Log.DebugContext(ctx, "failed to restore the release time; the next queue scan will try again", "id", p.key.ID, "error", err)
	}
}

// routeAll routes the given recipients of m and groups them by destination.
func (d *Deliverer) routeAll(ctx context.Context, leader recipient.Opener, m *state.Message, recipients []uint32) recipient.RoutingResult {
	r := d.rules.Load()
	rules := recipient.RoutingRules{
		Router: r.Router, TLS: r.TLS, RewritesForwarded: r.Outgoing.RewritesForwarded(), TransportUsesVars: r.TransportUsesVars,
		OverrideHosts: d.suspensions.OverrideHosts, WithEgress: d.sites.AssignEgress,
	}
	return rules.RouteAndGroup(ctx, leader, m, recipients)
}

// recordUnrouted commits the outcome of recipients that routing has failed or deferred, unless other nodes must be
// asked first.
func (p *preparation) recordUnrouted(unrouted []recipient.Unrouted) {
	for _, e := range unrouted {
		// Split the recipients so that each DSN stays small enough to send.
		for part := range slices.Chunk(e.List, p.o.Limits.RecipientsPerTransaction) {
			a := p.newAttempt()
			a.Handling = e.Handling
			if rest := p.delegateUnrouted(a, part); len(rest) > 0 {
				a.Record(unroutedVerdicts(rest))
			}
		}
	}
}

// unroutedVerdicts returns the verdicts for recipients that routing has failed or deferred.
func unroutedVerdicts(list []recipient.Routed) []outcome.Verdict {
	verdicts := make([]outcome.Verdict, len(list))
	for i := range list {
		x := &list[i].Decision
		v := outcome.Verdict{Recipient: list[i].N, Outcome: outcome.Deferred, Kind: event.ErrorRouting, Reply: x.Reply, Router: x.Router}
		if x.Kind == route.Fail {
			v.Outcome = outcome.Failed
		}
		verdicts[i] = v
	}
	return verdicts
}

// expand commits alias expansions within a trace span and reports whether the message should be routed again.
func (p *preparation) expand(ctx context.Context, list []recipient.Routed) (reroute bool) {
	if len(list) == 0 {
		return false
	}
	_, span := p.newAttempt().ChildSpan(ctx, "delivery.expand")
	defer span.End()
	span.SetAttributes(attribute.Int("quorumta.recipients", len(list)))
	return p.expandAll(p.leader, p.m, list)
}

// mailingThreshold is the number of jobs at one destination above which a message is scheduled as a bulk
// mailing.
const mailingThreshold = 4

// makeJobs adds the recipients of g to their destination's queue, unless the destination is suspended or known
// to be failing.
func (p *preparation) makeJobs(g *recipient.Group) {
	upstreams := p.chooseUpstream(g, p.m)
	s := p.siteOf(*g, p.m)
	if p.suspensions.IsSuspended(s) {
		p.suspendedSite = s
		p.suspendedCount += len(g.Recipients)
		return
	}
	job := p.newJob()
	job.Upstreams = upstreams
	if p.leader != nil && p.session == nil {
		first := &p.m.Recipients[g.Recipients[0]]
		ticket := p.workers.TicketForKnownFailure(&job, s, p.m.Accepted.Envelope.From, first.Address, first.Tries > 0)
		if ticket != nil {
			p.delegateAll(g.Recipients, ticket)
			return
		}
		if p.m.Accepted.Resent.OriginalID != "" && first.Tries == 0 { // the operator expects that the hosts work again
			s.ShortenBackoff(p.o.Now().Add(time.Second))
		}
		if upstreams == nil {
			g.Recipients = p.deferIfHostsFailing(*g)
			p.recordIfWaiting(g, s)
		}
	}
	if len(p.m.Recipients) <= p.o.Limits.RecipientsPerTransaction { // waiting jobs must not keep large messages in memory
		job.Plan = &activequeue.Plan{Message: p.m, Target: g.Target, Router: g.Router, ReadAt: p.readAt}
	}
	if !g.Handling.IsZero() {
		job.Handling = &g.Handling
	}
	recipientsPerJob := s.MaxRecipients(p.o.Limits.RecipientsPerTransaction)
	if upstreams != nil {
		for _, other := range upstreams.Sites {
			recipientsPerJob = other.MaxRecipients(recipientsPerJob)
		}
	}
	job.IsBulk = len(g.Recipients) > mailingThreshold*recipientsPerJob
	for part := range slices.Chunk(g.Recipients, recipientsPerJob) {
		j := job
		j.Recipients = part
		j.Due = p.m.Recipients[part[0]].Due
		s.RecordWaiting(p.m, part[0])
		if p.activeQueue.Add(&j, s) {
			p.workers.Start(j.Queue)
		}
	}
}

// recordIfWaiting reports the recipients of g as deferred if their MX hosts are failing. They may not be tried for a
// long time.
func (p *preparation) recordIfWaiting(g *recipient.Group, s *site.Site) {
	if cause, failing := s.Failing(); failing && !g.Target.Configured {
		a := p.newAttempt()
		a.SetRoute(g.Router, g.Target, nil)
		a.RecordWaiting(s, g.Recipients, cause)
	}
}

// newJob returns a job for the message, without recipients.
func (p *preparation) newJob() activequeue.Job {
	a := &p.m.Accepted
	job := activequeue.Job{
		Key: p.key, Application: a.Owner(), Sender: a.Envelope.From.String(), Priority: a.Envelope.Priority, AcceptedAt: p.m.At,
		Deadline: p.deadline, Routed: activequeue.Routed{Span: p.span, At: time.Now()}, Suspicion: p.suspicion, SizeBytes: a.Size,
	}
	if p.session != nil {
		job.Session = p.session
		job.Round.Transmissions = p.session.Task.Transmissions
	}
	return job
}

// siteOf returns the destination of a group of recipients. New mail does not inherit an outage for which no mail has
// been waiting.
func (d *Deliverer) siteOf(g recipient.Group, m *state.Message) *site.Site {
	first := &m.Recipients[g.Recipients[0]]
	origin := site.Origin{Router: g.Router, Domain: first.Address.Domain}
	s := d.sites.Site(g.Target, origin)
	if !g.Target.Configured {
		d.mxHops.set(origin, netutil.NextHopKey(g.Target.Key), d.o.Now())
	}
	if first.Tries == 0 {
		s.ExpireOutage(func() bool { return !d.isRetryScheduled(g.Target) && d.IsStale(s) })
	}
	return s
}
