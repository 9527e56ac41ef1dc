package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/delegation"
	"quorumta/delivery/failover"
	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/internal/encryption"
	"quorumta/internal/goroutine"
	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// worker runs the jobs of one destination queue over one connection at a time.
type worker struct {
	*Pool
	destQueue *activequeue.DestinationQueue
	prefetch  *prefetchQueue
	conn      transport.Conn
	// dialedAt is when the setup of the last session began, and offeredAt when the last transaction did.
	dialedAt, offeredAt time.Time
	// sentOnConn counts the messages sent over conn.
	sentOnConn int
	// job and history are those of the current attempt.
	job     *activequeue.Job
	history failover.History
	// message is the message being sent. sent is set if it counts against the host's rate limit; one that we
	// abandoned before the dot does not.
	message transport.Message
	sent    bool
	// unrecorded limits the claims without a committed outcome: maxUnrecorded when commit latency is high,
	// otherwise half as many.
	unrecorded *semaphore.Weighted
}

// run processes the queue's jobs until none is left, the destination cannot be used or the connection's turn has
// ended. It then disconnects.
func (w *worker) run() {
	var wait time.Duration
	for {
		t, ok := w.nextTask(wait)
		if !ok {
			w.disconnect()
			w.announceFreeConnections(w.destQueue.Site)
			return
		}
		if !w.destQueue.Site.AwaitRate(w.workCtx, len(t.job.Recipients), w.o.IdleTimeout) {
			w.requeue(t) // the job keeps waiting without a connection
			break
		}
		w.sent = false
		connected := w.runIsolated(t)
		if !w.sent {
			w.destQueue.Site.ReleaseRate(len(t.job.Recipients))
		}
		if !connected || w.destQueue.Site.MustYield() {
			break
		}
		if w.conn == nil && w.destQueue.Site.BacksOffAfterDots() {
			break
		}
		wait = 0
		if w.conn != nil {
			wait = w.destQueue.Site.IdleTimeout(w.o.IdleTimeout)
		}
	}
	w.disconnect()
}

// disconnect closes the connection, if there is one.
func (w *worker) disconnect() {
	if w.conn != nil {
		w.conn.Close(w.workCtx)
		w.conn = nil
	}
}

// runTask makes one delivery attempt. It returns false if the worker has no usable connection and must exit.
func (w *worker) runTask(t task) (connected bool) {
	defer w.recoverJob(t.job, func() {
		connected = false
		w.releaseClaimAfterPanic(t.attempt)
	})
	switch {
	// A job with a ticket is delivered by another node.
	case t.job.Ticket != nil:
		w.awaitDelegated(t.job)
		return true
	case t.attempt == nil:
		t = w.prepareTask(t.job)
		if t.attempt == nil {
			return true
		}
	// The attempt was prepared in advance, so check that it is still valid.
	case !w.isCurrent(t.job) || !w.awaitMayDeliver(t.attempt.leader) || t.attempt.isOverdue() || !w.stillDeliverable(t):
		w.requeue(t)
		return true
	default:
		t.traceWait(w.o.Now().Sub(t.attempt.startedAt))
		t.attempt.startedAt = w.o.Now()
	}
	defer t.span.End()
	w.yieldToInbound(t)
	return w.deliver(trace.ContextWithSpan(w.workCtx, t.span), t.attempt, t.job)
}

// prepareTask creates and routes the attempt for a job. If no recipient can be tried now, it finishes the job
// and returns an empty task.
func (p *Pool) prepareTask(j *activequeue.Job) (t task) {
	defer p.recoverJob(j, func() { t = task{} })
	plan := j.Plan
	j.Plan = nil
	if plan != nil && p.o.Now().Sub(plan.ReadAt) > planTTL {
		plan = nil
	}
	a := p.readJob(j, plan)
	if a != nil {
		a.recipients = p.o.Suspensions.Unsuspended(a.Message, a.recipients)
	}
	if a == nil || len(a.recipients) == 0 || p.o.Suspensions.IsSuspended(j.Queue.Site) || !p.awaitMayDeliver(a.leader) {
		p.o.ActiveQueue.Done(j, p.rerouteTime(j))
		return task{}
	}
	if a.isOverdue() {
		p.o.ActiveQueue.Done(j, p.o.Now()) // routing it again bounces it
		return task{}
	}
	a.round = j.Round
	if ticket := p.ticketBeforeAttempt(a, j); ticket != nil {
		p.Delegate(*j, ticket)
		p.o.ActiveQueue.Done(j, time.Time{})
		return task{}
	}
	a.ownRetryTime = j.Upstreams != nil
	ctx, span := a.startSpan(p.workCtx, j)
	if plan != nil {
		a.SetRoute(plan.Router, plan.Target, j.Handling)
	} else if !p.reroute(ctx, a, j.Queue.Site) {
		span.End()
		p.o.ActiveQueue.Done(j, p.o.Now())
		return task{}
	}
	return task{job: j, attempt: a, span: span}
}

// recoverJob must be deferred. It recovers from a panic, reschedules the job and calls cleanup, so that one
// message cannot crash the node.
func (p *Pool) recoverJob(j *activequeue.Job, cleanup func()) {
	if panicked := recover(); panicked != nil {
		_ = goroutine.ReportPanic(p.o.Log, "a delivery attempt for "+string(j.ID), panicked)
		p.o.ActiveQueue.Done(j, p.o.Now().Add(outcome.InternalErrorDelay))
		cleanup()
	}
}

// planTTL is how long a routing result is used without rereading and rerouting the message. The claim detects
// stale state.
const planTTL = time.Second

// readJob returns an attempt for the job's recipients that are still due, or nil if there are none. If plan is
// not nil it must be fresh, and its message is used without rereading.
func (p *Pool) readJob(j *activequeue.Job, plan *activequeue.Plan) *Attempt {
	if j.Session != nil {
		return p.newHelperAttempt(j)
	}
	q := p.o.Dispatcher.ActiveLeader(j.Leadership)
	if q == nil {
		return nil
	}
	if plan != nil {
		return p.NewAttempt(q, plan.Message, j.Recipients)
	}
	m, ok := p.largeMessages.read(q, j.ID, j.Recipients)
	if !ok || m.Held {
		return nil
	}
	var due []uint32
	now := q.Now()
	for _, n := range j.Recipients {
		r := &m.Recipients[n]
		secondTry := r.Phase == state.Pending && j.Round.DoubtedClaim != 0 && r.Attempt == j.Round.DoubtedClaim
		if secondTry || recipient.IsDue(m, n, now) {
			due = append(due, n)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return p.NewAttempt(q, m, due)
}

// reroute routes the attempt again, since addresses may have changed while the job waited. It returns false if
// the recipients no longer go to s.
func (p *Pool) reroute(ctx context.Context, a *Attempt, s *site.Site) bool {
	ctx, span := tracing.Start(ctx, "delivery.route")
	defer span.End()
	g, ok := p.o.Dispatcher.Reroute(ctx, a.leader, a.Message, a.recipients, s)
	if ok {
		a.SetRoute(g.Router, g.Target, &g.Handling)
	}
	return ok
}

// deliver sends the message over the current or a new connection, follows the steps that failover.Next
// returns, and records the outcome. It returns false if the worker must exit.
func (w *worker) deliver(ctx context.Context, a *Attempt, j *activequeue.Job) bool {
	w.job = j
	a.site = w.destQueue.Site
	w.beginHistory(a, j.Upstreams != nil)
	if w.deferIfWithheld(ctx, a, j) {
		return true
	}
	reused := w.conn != nil && !a.isSecondTry()
	if a.isSecondTry() && !w.connectForSecondTry(ctx, a) {
		w.o.ActiveQueue.Done(j, time.Time{})
		return false
	}
	for ; ; reused = false {
		if w.conn == nil && !w.connect(ctx, a, j) {
			return false
		}
		w.offeredAt = w.o.Now()
		x := w.transact(ctx, a, reused)
		a.stage = delegation.Transaction
		if a.unsent {
			a.stage = delegation.Signing
		}
		step := w.nextStep(x.try)
		if step.Action == failover.Reconnect {
			w.sent = false
			w.disconnect()
			w.beginHistory(a, j.Upstreams != nil)
			continue
		}
		if n := outcome.RecipientLimit(x.verdicts); n > 0 {
			w.destQueue.Site.LimitRecipients(n)
		}
		if step.Action == failover.ShedConnection {
			w.dropExcessConnection(ctx, a, j, &x)
			return false
		}
		if from, ok := site.HostOf(w.conn); ok && x.try.Fault == failover.Dropped {
			w.destQueue.Site.Avoid(from)
		}
		applyStep(step, x.verdicts)
		if step.Action == failover.OtherAddress {
			if w.tryOtherAddress(ctx, a, &x, step) {
				continue
			}
			step = w.finalStep()
			applyStep(step, x.verdicts)
		}
		w.finish(ctx, a, j, &x, step)
		return true
	}
}

// finish reports the attempt's last transaction to the destination and records its verdicts.
func (w *worker) finish(ctx context.Context, a *Attempt, j *activequeue.Job, x *transaction, step failover.Step) {
	if !a.unsent {
		w.updateSiteHealth(a, x)
		w.adjustPace(a, x, w.offeredAt)
	}
	if x.try.Fault == failover.Dropped {
		a.failedHosts = a.peerKeys(a.Host, a.IP)
	}
	if a.singleUse || endsSession(x.verdicts) {
		w.disconnect()
	}
	a.traceOutcome(ctx, x.verdicts)
	w.recordAsync(a, j, x.verdicts, step.Action)
}

// isLocalError reports whether err was caused by this node and not by the remote host.
func isLocalError(err error) bool {
	e, ok := errors.AsType[*transport.Error](err)
	return ok && e.Local
}

// localCause converts a local error into a Cause. Its kind is ErrorNone if the claim or leadership was lost, the
// encryption key is missing, or we are shutting down.
func localCause(err error) outcome.Cause {
	cause := outcome.Cause{Kind: event.ErrorInternal, Reply: mail.Reply{Text: err.Error()}}
	if errors.Is(err, leader.ErrStale) || errors.Is(err, leader.ErrLeadershipLost) || errors.Is(err, encryption.ErrNoKey) || errors.Is(err, context.Canceled) {
		cause.Kind = event.ErrorNone
	}
	return cause
}

// connect opens a connection and reports success. On failure it ends the attempt: the job keeps waiting if the
// destination only refused an additional connection, and otherwise its recipients are deferred or failed.
func (w *worker) connect(ctx context.Context, a *Attempt, j *activequeue.Job) bool {
	done := a.watchSilence(event.ErrorConnectTimeout)
	sessionCtx, stop := w.untilRerouted(ctx, a)
	failure := w.openSession(sessionCtx, a, failover.Step{})
	done()
	if stop() {
		w.disconnect()
		w.giveUpRerouted(a, j)
		return false
	}
	if failure == nil {
		peer := w.conn.Peer()
		hostKeys := failures.HostKeys(a.hosts)
		if w.o.Failures.RecordSuccess(failures.NameKey(peer.Host), hostKeys) {
			hostKeys = nil // report the recovery only once
		}
		for _, key := range a.peerKeys(peer.Host, peer.IP) {
			w.o.Failures.RecordSuccess(key, hostKeys)
		}
		return true
	}
	kind := outcome.Deferred
	switch {
	case w.workCtx.Err() != nil:
		kind = outcome.Returned
	case failure.Final:
		w.o.Meters.CountConnection(false)
		kind = outcome.Failed
	default:
		w.o.Meters.CountConnection(false)
		if !w.destQueue.Site.RecordConnectionFailure(*failure) {
			kind = outcome.Returned
		}
	}
	a.setHost(*failure)
	a.stage = delegation.Connecting
	a.stalledAt = time.Time{}
	a.stalledInEnvelope = false
	if failure.Kind == event.ErrorTimeout || failure.Kind == event.ErrorConnectTimeout {
		a.stalledAt = w.dialedAt
	}
	a.failedHosts = a.failedHostKeys(failure)
	trace.SpanFromContext(ctx).SetStatus(codes.Error, failure.Reply.Text)
	if kind == outcome.Returned && !a.proposed {
		w.o.Suspensions.ApplyThrottling(w.destQueue.Site, failure.Reply, w.destQueue.Site.Classify(failure.Kind, failure.Reply))
		w.o.ActiveQueue.Requeue(j)
		return false
	}
	verdicts := siteVerdicts(w.destQueue.Site, a.recipients, kind, *failure)
	step := w.finalStep()
	applyStep(step, verdicts)
	a.traceOutcome(ctx, verdicts)
	w.awaitRecorded(w.recordAsync(a, j, verdicts, step.Action))
	return false
}

// awaitRecorded holds the connection slot for up to a second until a connection failure is committed.
// Otherwise thousands of destinations that refuse instantly would flood the log ahead of new mail.
func (w *worker) awaitRecorded(recorded <-chan struct{}) {
	timer := time.NewTimer(time.Second)
	defer timer.Stop()
	select {
	case <-recorded:
	case <-timer.C:
	case <-w.workCtx.Done():
	}
}

// send runs the mail transaction while the claim is being committed.
func (w *worker) send(ctx context.Context, a *Attempt) (res transport.Result, err error) {
	defer func() {
		if panicErr := goroutine.ReportPanic(w.o.Log, "delivery of "+string(a.Message.Accepted.ID), recover()); panicErr != nil {
			res = untriedResult(a)
			err = &transport.Error{Phase: transport.PhaseContent, Err: panicErr, Local: true}
			res.DotSent = a.proposed && a.pendingClaim == nil && a.claimErr == nil // the fencing check has run, so the dot may have been sent
		}
	}()
	peer := w.conn.Peer()
	a.Peer = peer
	content, err := a.OpenContent()
	if err != nil {
		a.damaged = errors.Is(err, leader.ErrDamaged)
		return untriedResult(a), &transport.Error{Phase: transport.PhaseMail, Err: fmt.Errorf("cannot read the content of the message: %w", err), Local: true}
	}
	defer func() { _ = content.Close() }()
	if n := len(a.recipients); n > 1 && !a.proposed {
		a.recipients = a.recipients[:w.destQueue.Site.AcceptedRecipients(min(n, cmp.Or(peer.MaxRecipients, n)))]
	}
	if err := w.claim(ctx, a); err != nil {
		return untriedResult(a), &transport.Error{Phase: transport.PhaseMail, Err: err, Local: true}
	}
	if err := a.prepareContent(ctx, content, peer); err != nil {
		return w.prepareFailureResult(ctx, a, err)
	}
	defer a.prepared.Close()
	w.o.Meters.CountSignatures(a.prepared.Signatures)
	a.DKIM = cmp.Or(a.prepared.Keys, event.Unsigned)
	if a.prepared.BrokenChain != nil {
		w.o.Log.InfoContext(ctx, "ARC chain validation failed; sealing the message with cv=fail", "id", a.Message.Accepted.ID, "error", a.prepared.BrokenChain)
	}
	ctx, span := tracing.Start(ctx, "smtp.data")
	defer span.End()
	e := a.Envelope()
	w.message = transport.Message{
		ID: a.Message.Accepted.ID, From: a.prepared.From, Return: e.Return, EnvID: e.EnvID, EightBit: e.EightBit, UTF8: e.UTF8,
		RequireTLS: e.RequireTLS, Priority: e.Priority, DeliverBy: a.remainingDeadline(),
		Size: a.prepared.Size, Content: a.prepared.Content, Source: a,
		BeforeDot:  func() error { return w.fencingCheckTraced(ctx, a) },
		Recipients: w.message.Recipients[:0],
	}
	for _, n := range a.recipients {
		r := &a.Message.Recipients[n]
		w.message.Recipients = append(w.message.Recipients, r.Recipient)
		// Retries avoid CHUNKING, in case the server advertises it but cannot handle it. A helper's copy of a mailing may
		// not show the earlier attempt.
		w.message.NoChunking = w.message.NoChunking || r.Attempt > 0 || (a.session != nil && len(a.Message.Recipients) > maxUncachedRecipients)
	}
	if err := a.pool.rules.Load().Outgoing.RewriteRecipients(a.Transport, w.message.Recipients, a.PolicyInput, e.UTF8); err != nil {
		return w.prepareFailureResult(ctx, a, err)
	}
	a.enforceSandbox(&w.message)
	defer a.watchSilence(event.ErrorTimeout)()
	res, err = w.conn.Send(ctx, &w.message)
	w.sent = err == nil || res.DotSent || !isLocalError(err)
	traceReplies(span, &res)
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
		a.damaged = errors.Is(err, leader.ErrDamaged)
	}
	return res, err
}

// prepareFailureResult converts an error from prepareContent into a transaction result.
func (w *worker) prepareFailureResult(ctx context.Context, a *Attempt, err error) (transport.Result, error) {
	res := untriedResult(a)
	if prepareErr, ok := errors.AsType[*outgoing.PrepareError](err); ok {
		w.o.Log.ErrorContext(ctx, "failed to prepare the message for delivery", "id", a.Message.Accepted.ID, "error", err)
		res.Mail = prepareErr.Reply
		a.unsent = true
		return res, nil
	}
	a.damaged = errors.Is(err, leader.ErrDamaged)
	return res, &transport.Error{Phase: transport.PhaseMail, Err: err, Local: true}
}

// untriedResult returns the result of a transaction that was never started.
func untriedResult(a *Attempt) transport.Result {
	return transport.Result{Rcpts: make([]mail.Reply, len(a.recipients))}
}

// claim waits for capacity in w.unrecorded and proposes the attempt's claim, unless that has already been
// done.
func (w *worker) claim(ctx context.Context, a *Attempt) error {
	if a.weight == 0 {
		defer tracing.RecordWait(ctx, "queue.backpressure", time.Now())
		weight := int64(2)
		if a.leader.HasDistantReplicas() {
			weight = 1
		}
		if err := w.unrecorded.Acquire(ctx, weight); err != nil {
			return err
		}
		a.weight = weight
	}
	if !a.proposed {
		a.beginClaim()
	}
	return a.claimErr
}

// updateSiteHealth reports the transaction's success or failure to the destination, and closes the connection
// if it cannot be reused.
func (w *worker) updateSiteHealth(a *Attempt, x *transaction) {
	err := x.err
	atFault := x.try.Fault == failover.Dropped && !x.partial
	if !isLocalError(err) {
		w.destQueue.Site.SetBroken(atFault && w.sentOnConn == 0)
	}
	if err == nil && w.conn == nil { // tryOtherAddress disconnected and reached no other host
		return
	}
	if err == nil {
		if x.result.AnyDelivered() {
			w.sentOnConn++
			w.destQueue.Site.RecordSuccess()
		}
		if w.conn.Closed() || w.sentOnConn >= w.destQueue.Site.MaxMessages(cmp.Or(w.conn.Peer().MaxMessages, w.o.MessagesPerConnection)) {
			w.disconnect()
		}
	} else {
		w.disconnect()
		switch {
		case !atFault:
		case x.try.InDoubt && a.Message.Recipients[a.recipients[0]].InDoubtCount == 0:
			w.destQueue.Site.RecordUnanswered(x.failure)
		case !x.try.InDoubt && w.sentOnConn == 0:
			w.destQueue.Site.RecordConnectionFailure(x.failure)
		}
	}
}

// recordAsync commits the verdicts in the background and returns a channel that is closed when it has
// finished. last is the attempt's last step.
func (w *worker) recordAsync(a *Attempt, j *activequeue.Job, verdicts []outcome.Verdict, last failover.Action) (recorded <-chan struct{}) {
	done := make(chan struct{})
	if !a.unsent && !a.withheld {
		w.observeReplies(verdicts)
		w.updateSiteStatus(a, j, verdicts)
		w.retrySoonIfFallback(verdicts)
	}
	var rerouted handover
	if last == failover.OtherUpstream {
		rerouted = w.planHandover(a, j, verdicts)
	}
	secondTry := w.planSecondTry(a, j, verdicts)
	ticket := w.planDelegation(a, verdicts)
	if secondTry.to == nil { // otherwise that try shows first whether the host is at fault
		a.requestTrialAfterDoubt(verdicts)
	}
	w.o.Recorders.Go(func() {
		defer close(done)
		nextDue := a.Record(verdicts)
		w.handOver(j, rerouted)
		secondTry.round.DoubtedClaim = a.claim.Number
		w.handOver(j, secondTry)
		if ticket != nil {
			delegated := *j
			delegated.Round = a.round
			w.Delegate(delegated, ticket)
		} else {
			a.shortenBackoff(verdicts, nextDue)
		}
		for _, recorded := range a.parts {
			<-recorded
		}
		w.unrecorded.Release(a.weight)
		if a.hasReturned || len(a.recipients)+a.decidedEarlier < len(j.Recipients) {
			nextDue = a.leader.Now() // the server accepts fewer recipients per transaction
		}
		w.o.ActiveQueue.Done(j, w.toLocalTime(a.leader, nextDue))
	})
	return done
}
