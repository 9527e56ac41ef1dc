package delivery

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/delivery/delegation"
	"quorumta/delivery/failures"
	"quorumta/delivery/recipient"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/internal/goroutine"
	"quorumta/internal/timeutil"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

const (
	// maxConcurrentProbes is the number of causes that are probed concurrently.
	maxConcurrentProbes = 8
	// probePause is the minimum interval between checks for due probes.
	probePause = 500 * time.Millisecond
	// suspendedPause is the delay before a cause is probed again if all of its destinations are suspended.
	suspendedPause = 5 * time.Second
	// After a survey, collectCausesLoop sleeps for surveyPauseFactor times its duration, and at least minSurveyPause.
	surveyPauseFactor = 19
	minSurveyPause    = time.Second
)

// probeFailure classifies a failed probe and selects the interval until the next one.
type probeFailure uint8

const (
	// hostDown is an unreachable host that the operator has configured. All mail may depend on it.
	hostDown probeFailure = iota
	// hostRejects is a host that replied with an error. Its breaker sets the interval instead, except for failed
	// logins, which the login budget limits.
	hostRejects
	noRoute
	// hostThirdParty is a third-party host, for which only DNS is checked.
	hostThirdParty
)

// probeIntervals holds the initial and the maximum probe interval for each reason.
var probeIntervals = map[probeFailure][2]time.Duration{
	hostDown:       {2 * time.Second, 2 * time.Second},
	hostRejects:    {10 * time.Second, 30 * time.Second},
	noRoute:        {2 * time.Second, time.Minute},
	hostThirdParty: {time.Minute, time.Hour},
}

// OnDeferred implements worker.Dispatcher. It registers the host or domain that recipient n is waiting for, so
// that it is probed.
func (d *Deliverer) OnDeferred(m *state.Message, n uint32, kind event.ErrorKind, host string, tried bool) {
	cause, ok := causeOf(&state.Recipient{Recipient: m.Recipients[n].Recipient, Phase: state.Pending, Error: kind, Host: host})
	if ok {
		d.failures.waiting.Add(cause, SampleRecipient{ID: m.Accepted.ID, Recipient: n}, tried, d.o.Now())
		d.failures.recentArrivals.add(m.Accepted.ID, m.At, d.o.Now())
	}
}

// collectCausesLoop collects the causes that the shard's deferred mail is waiting for, until ctx is canceled. It runs
// when leadership begins and after operator actions, because a host may have recovered while a message was
// held.
func (d *Deliverer) collectCausesLoop(ctx context.Context, q *leader.Leader) {
	for first := true; ctx.Err() == nil; first = false {
		start := d.o.Now()
		d.registerCauses(ctx, q, first)
		d.adoptRefused(ctx, q)
		timeutil.SleepOrWake(ctx, max(minSurveyPause, surveyPauseFactor*d.o.Now().Sub(start)), nil)
		select {
		case <-ctx.Done():
		case <-q.OperatorChanges():
		}
	}
}

// registerCauses registers the cause that each deferred recipient is waiting for. If learn is set, it also marks
// the host as failing.
func (d *Deliverer) registerCauses(ctx context.Context, q *leader.Leader, learn bool) {
	forEachDeferred(ctx, q, func(m *state.Message) {
		for i := range m.Recipients {
			r := &m.Recipients[i]
			cause, ok := causeOf(r)
			if !ok {
				continue
			}
			d.failures.waiting.Add(cause, SampleRecipient{ID: m.Accepted.ID, Recipient: uint32(i)}, false, d.o.Now())
			if learn && cause.Host != "" {
				d.failures.RecordFailingSince(cause.Host, r.FirstFailed, r.Error, r.ReplyWithRemark())
			}
		}
	})
}

// Schedule adds a task to the node's probe scheduler, as ProbeScheduler.Schedule does. Tasks run only during Run.
func (d *Deliverer) Schedule(name string, after time.Duration, run func(context.Context) (nextRun time.Duration)) {
	d.failures.waiting.Schedule(name, d.o.Now().Add(after), run)
}

// probeCauses runs the tasks and probes the registered causes as they become due, until ctx is canceled.
func (d *Deliverer) probeCauses(ctx context.Context) {
	slots := make(chan struct{}, maxConcurrentProbes)
	for ctx.Err() == nil {
		for _, run := range d.failures.waiting.TakeTasks(d.o.Now) {
			d.startProbe(ctx, run)
		}
		for _, due := range d.failures.waiting.TakeDue(maxConcurrentProbes-len(slots), d.o.Now()) {
			slots <- struct{}{}
			d.recorders.Go(func() {
				defer func() {
					if err := goroutine.ReportPanic(d.o.Log, "probing the next hop of "+string(due.ID), recover()); err != nil {
						d.scheduleProbe(due.WaitCause, hostThirdParty)
					}
					<-slots
				}()
				d.probe(ctx, due)
			})
		}
		timeutil.SleepOrWake(ctx, probePause, nil)
		if len(slots) < maxConcurrentProbes {
			timeutil.SleepOrWake(ctx, d.failures.waiting.UntilNextCheck(d.o.Now()), d.failures.waiting.Rescheduled())
		}
	}
}

// startProbe runs a probe in the background.
func (d *Deliverer) startProbe(ctx context.Context, run func(context.Context)) {
	d.recorders.Go(func() {
		defer func() { _ = goroutine.ReportPanic(d.o.Log, "probing a next hop", recover()) }()
		run(ctx)
	})
}

// probe checks whether a cause has cleared by routing its example recipient again and, where appropriate,
// connecting. The recipient may now route to a different host or address.
func (d *Deliverer) probe(ctx context.Context, due DueProbe) {
	q := d.leaderOf(due.ID)
	var m *state.Message
	if q != nil {
		m, _ = d.workers.ReadMessage(q, due.ID, []uint32{due.Recipient})
	}
	if m == nil || m.Held || m.Recipients[due.Recipient].Phase != state.Pending || recipient.AwaitsRepeat(&m.Recipients[due.Recipient]) {
		d.failures.waiting.Remove(due)
		return
	}
	routed := d.routeAll(ctx, q, m, []uint32{due.Recipient})
	switch {
	case len(routed.Unrouted) > 0 && routed.Unrouted[0].List[0].Decision.Kind != route.Fail:
		d.scheduleProbe(due.WaitCause, noRoute)
		if x := &routed.Unrouted[0].List[0].Decision; x.DependsOnNode() && !d.rules.Load().Router.UsesMX(x.Router) {
			d.retryWithHelpers(ctx, q, due, routingCause(m, due.Recipient))
		}
		return
	case len(routed.Groups) == 0: // the recipient now fails permanently or is expanded
		d.markRecovered(due.WaitCause)
		return
	}
	g := routed.Groups[0]
	hostChanged := due.Host == "" || !slices.ContainsFunc(g.Target.Hosts, func(h route.Host) bool { return strings.EqualFold(h.Name, due.Host) })
	// Third-party hosts are probed only on request.
	if !g.Target.Configured && !due.Requested {
		if hostChanged {
			d.markRecovered(due.WaitCause)
		} else {
			d.scheduleProbe(due.WaitCause, hostThirdParty)
		}
		return
	}
	d.probeSites(ctx, due, g, m)
	if _, failing := d.siteOf(g, m).Failing(); failing {
		d.retryWithHelpers(ctx, q, due, delegation.Cause{Key: g.Target.Key})
	}
}

// probeSites connects to the destinations of g until one accepts a session, and updates the cause accordingly.
func (d *Deliverer) probeSites(ctx context.Context, due DueProbe, g recipient.Group, m *state.Message) {
	probed := false
	cause := hostDown
	var breakerDelays []time.Duration
	for _, g.Target = range g.Targets() {
		s := d.siteOf(g, m)
		if d.suspensions.IsSuspended(s) {
			continue
		}
		probed = true
		reachable, failure := s.Probe(ctx)
		if reachable {
			d.RecordReachable(g.Target.Hosts)
			d.markRecovered(due.WaitCause)
			return
		}
		s.RecordWaiting(m, due.Recipient)
		if failure != nil && (failure.Reply.Code != 0 || retry.ClassOf(failure.Kind) != retry.Host || failure.Kind == event.ErrorAuth) {
			cause = hostRejects
			if s.Breaker() != nil && failure.Kind != event.ErrorAuth {
				breakerDelays = append(breakerDelays, s.Breaker().RecordRefusedSession())
			}
		}
	}
	if !probed {
		d.failures.waiting.Postpone(due, suspendedPause, d.o.Now())
		return
	}
	if len(breakerDelays) == len(g.Targets()) {
		d.failures.waiting.MarkBlocked(due.WaitCause, slices.Min(breakerDelays), slices.Min(breakerDelays), d.o.Now())
		return
	}
	d.scheduleProbe(due.WaitCause, cause)
}

// RecordReachable records that one of the hosts of a destination has accepted a session outside a delivery. Their mail
// is then neither deferred nor bounced without an attempt.
func (d *Deliverer) RecordReachable(hosts []route.Host) {
	keys := failures.HostKeys(hosts)
	for _, key := range keys {
		d.failures.RecordSuccess(key, keys)
	}
}

// scheduleProbe schedules the next probe of a cause that persists.
func (d *Deliverer) scheduleProbe(c WaitCause, cause probeFailure) {
	d.failures.waiting.MarkBlocked(c, probeIntervals[cause][0], probeIntervals[cause][1], d.o.Now())
}

// markRecovered records that a cause has cleared and schedules a flush of the mail waiting for it.
func (d *Deliverer) markRecovered(c WaitCause) {
	d.failures.waiting.MarkResolved(c, d.o.Now())
	name := c.Host
	if name == "" {
		name = domainKey(c.Domain)
	}
	d.failures.recovered.add([]string{name})
}
