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

	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/delivery/window"
	"quorumta/internal/policy/providers"
	"quorumta/internal/system/panics"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

const (
	// easy is how long clients may wait for the queue without any delivery giving
	// way to them, and yielding how long one does at most.
	easy     = 25 * time.Millisecond
	yielding = 100 * time.Millisecond
)

// worker carries out the jobs of a lane, over one connection at a time.
type worker struct {
	*Pool
	lane *window.Lane
	line *line
	conn transport.Conn
	// carried counts the messages that went over conn.
	carried int
	// message is the one on its way: there is one at a time. sent: it counts as one
	// for the host; one that we gave up before its dot does not.
	message transport.Message
	sent    bool
	// unsettled has room for the claims whose outcome is not on record: for
	// mostUnsettled where the log is far away, for half as many nearby.
	unsettled *semaphore.Weighted
}

func (w *worker) run() {
	var wait time.Duration
	for {
		t, ok := w.next(wait)
		if !ok {
			break
		}
		if !w.lane.Site.Await(w.work, len(t.job.Recipients), w.o.Idle) {
			w.putBack(t) // it waits on without a connection
			break
		}
		w.sent = false
		connected := w.carryOut(t)
		if !w.sent {
			w.lane.Site.Return(len(t.job.Recipients))
		}
		if !connected {
			break
		}
		wait = 0
		if w.conn != nil {
			wait = w.lane.Site.Idle(w.o.Idle)
		}
	}
	w.disconnect()
}

// disconnect ends the connection, if there is one.
func (w *worker) disconnect() {
	if w.conn != nil {
		w.conn.Leave(w.work)
		w.conn = nil
	}
}

// carryOut makes one attempt of a job; false when the site gives no connection.
func (w *worker) carryOut(t task) (connected bool) {
	defer w.caught(t.job, func() {
		connected = false
		w.endClaim(t.attempt)
	})
	switch {
	case t.attempt == nil:
		if t = w.begin(t.job); t.attempt == nil {
			return true
		}
	case w.o.Dispatcher.Office(t.job.Office) == nil || !w.mayDeliverSoon(t.attempt.office) || t.attempt.overdue() || !w.stillGoes(t):
		w.putBack(t)
		return true
	default:
		t.attempt.began = w.o.Now()
	}
	defer t.span.End()
	if wait := yieldTime(w.o.Queue.Strain(), t.attempt.Message.At, w.lane.Site.Back().Add(-window.Unnoticed)); wait > 0 {
		w.pause(wait)
	}
	return w.try(trace.ContextWithSpan(w.work, t.span), t.attempt, t.job)
}

// begin makes the attempt of a job, and finds out where it goes. There is none where
// nobody is to be tried now: then the job is done.
func (p *Pool) begin(j *window.Job) (t task) {
	defer p.caught(j, func() { t = task{} })
	plan := j.Plan
	j.Plan = nil
	if plan != nil && p.o.Now().Sub(plan.At) > freshFor {
		plan = nil
	}
	a := p.readJob(j, plan)
	if a != nil {
		a.recipients = p.o.Suspensions.Free(a.Message, a.recipients)
	}
	if a == nil || len(a.recipients) == 0 || p.o.Suspensions.Waits(j.Lane.Site) || !p.mayDeliverSoon(a.office) {
		p.o.Window.Done(j, p.whenElsewhere(j))
		return task{}
	}
	if a.overdue() {
		p.o.Window.Done(j, p.o.Now()) // it goes back
		return task{}
	}
	a.ownClock = j.WaysOut != nil
	ctx, span := a.startSpan(p.work)
	if plan != nil && !span.IsRecording() { // a trace shows how long routing takes
		a.SetRoute(plan.Router, plan.Target, j.Handling)
	} else if !p.reroute(ctx, a, j.Lane.Site) {
		span.End()
		p.o.Window.Done(j, p.o.Now())
		return task{}
	}
	return task{job: j, attempt: a, span: span}
}

// caught is deferred, and keeps a fault of the program to the job: it waits, and then is
// called.
func (p *Pool) caught(j *window.Job, then func()) {
	if panicked := recover(); panicked != nil {
		_ = panics.Caught(p.o.Log, "a delivery attempt for "+string(j.ID), panicked)
		p.o.Window.Done(j, p.o.Now().Add(outcome.RestAfterFault))
		then()
	}
}

// yieldTime is how long the delivery of a message waits so that clients get theirs in:
// not at all where they have not long to wait, or the message is of no backlog,
// being newer than the last outage of its site. What that has left must not slow
// new mail down when it drains.
func yieldTime(strain time.Duration, accepted, back time.Time) time.Duration {
	if !accepted.Before(back) {
		return 0
	}
	return max(0, min(2*(strain-easy), yielding))
}

// freshFor is how long a message need not be read and routed once more before
// it is tried. What was read may be stale by then: the claim tells.
const freshFor = time.Second

// readJob makes an attempt at those of a job's recipients whom nobody has settled since;
// nil where there are none. What a plan says, which is nil or fresh, is believed.
func (p *Pool) readJob(j *window.Job, plan *window.Plan) *Attempt {
	q := p.o.Dispatcher.Office(j.Office)
	if q == nil {
		return nil
	}
	if plan != nil {
		return p.NewAttempt(q, plan.Message, j.Recipients)
	}
	m, ok := p.mailings.read(q, j.ID, j.Recipients)
	if !ok || m.Held {
		return nil
	}
	var due []uint32
	now := q.Now()
	for _, n := range j.Recipients {
		if recipient.Due(m, n, now) {
			due = append(due, n)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return p.NewAttempt(q, m, due)
}

// reroute asks the routers again, since the job may have waited for long and
// addresses change. It is false where the recipients do not belong here any
// more.
func (p *Pool) reroute(ctx context.Context, a *Attempt, s *site.Site) bool {
	ctx, span := p.partSpan(ctx, "delivery.route")
	defer span.End()
	g, ok := p.o.Dispatcher.Reroute(ctx, a.office, a.Message, a.recipients, s)
	if ok {
		a.SetRoute(g.Router, g.Target, &g.Handling)
	}
	return ok
}

// try sends the message, over the connection in hand or a new one. One in hand
// may have been closed meanwhile, or have carried enough, so its failure does not count. It is
// false where the worker is to have no connection any more.
func (w *worker) try(ctx context.Context, a *Attempt, j *window.Job) bool {
	for moved := false; ; {
		reused := w.conn != nil && !moved
		if w.conn == nil && !w.connect(ctx, a, j) {
			return false
		}
		most := w.lane.Site.CountOpen()
		res, err := w.send(ctx, a)
		var failure site.Failure
		if err != nil {
			failure = site.SessionFailure(w.conn.Peer(), err)
		}
		cause := outcome.Cause{Kind: failure.Kind, Reply: failure.Reply}
		if ours(err) && !res.Dot {
			cause = ourCause(err)
		}
		verdicts := outcome.Judge(a.recipients, res, err, cause)
		do := w.actionAfter(verdicts)
		closed := reused && err != nil && !res.Dot && !ours(err) && !do.SparesOtherHosts()
		if closed || w.carried > 0 && do == providers.NewConnection {
			w.sent = false
			w.disconnect()
			continue
		}
		if open := most(); isOneTooMany(do, open) {
			w.giveWay(ctx, a, j, verdicts, open, err != nil)
			return false
		}
		if moved = !ours(err) && w.tryNextHost(ctx, a, res, err != nil, verdicts); moved {
			continue
		}
		w.judgeSite(err, failure, res, do)
		w.slowDown(do, a, verdicts[0])
		if err != nil && !ours(err) && !do.SparesOtherHosts() {
			a.failed = a.peer(a.Host, a.IP)
		}
		if a.detour {
			w.disconnect()
		}
		a.traceOutcome(ctx, verdicts)
		w.recordSoon(a, j, verdicts)
		return true
	}
}

func ours(err error) bool {
	var e *transport.Error
	return errors.As(err, &e) && e.Ours
}

// ourCause says what is wrong with ourselves: nothing, where the right to send
// has gone elsewhere, or we are ending.
func ourCause(err error) outcome.Cause {
	cause := outcome.Cause{Kind: event.ErrorInternal, Reply: mail.Reply{Text: err.Error()}}
	if errors.Is(err, queue.ErrStale) || errors.Is(err, queue.ErrNotInOffice) || errors.Is(err, context.Canceled) {
		cause.Kind = event.ErrorNone
	}
	return cause
}

// connect opens a connection. If it cannot, it ends the attempt: the job waits
// on if the site has only refused one more, else its recipients are deferred.
func (w *worker) connect(ctx context.Context, a *Attempt, j *window.Job) bool {
	conn, failure := w.lane.Site.Connect(ctx, a.policy)
	if failure == nil {
		w.o.Meters.Connected(true)
		w.conn, w.carried = conn, 0
		peer := conn.Peer()
		with := failures.Hosts(a.hosts)
		if w.o.Failures.Worked(failures.Name(peer.Host), with) {
			with = nil // once is enough
		}
		for _, key := range a.peer(peer.Host, peer.IP) {
			w.o.Failures.Worked(key, with)
		}
		return true
	}
	what := outcome.Deferred
	switch {
	case w.work.Err() != nil:
		what = outcome.Returned
	case failure.Final:
		w.o.Meters.Connected(false)
		what = outcome.Failed
	default:
		w.o.Meters.Connected(false)
		if !w.lane.Site.Refused(*failure) {
			what = outcome.Returned
		}
	}
	a.setHost(*failure)
	a.failed = a.failedBy(failure)
	trace.SpanFromContext(ctx).SetStatus(codes.Error, failure.Reply.Text)
	if what == outcome.Returned && !a.begun {
		w.o.Suspensions.Heed(w.lane.Site, failure.Reply)
		w.o.Window.Requeue(j)
		return false
	}
	verdicts := sameVerdict(a.recipients, what, *failure)
	a.traceOutcome(ctx, verdicts)
	w.waitForRecord(w.recordSoon(a, j, verdicts))
	return false
}

// waitForRecord keeps the right to a connection for a moment, until it is on record that
// there was none: thousands of sites that refuse at once would fill the log before new
// mail.
func (w *worker) waitForRecord(recorded <-chan struct{}) {
	timer := time.NewTimer(time.Second)
	defer timer.Stop()
	select {
	case <-recorded:
	case <-timer.C:
	case <-w.work.Done():
	}
}

// sameVerdict is the same verdict for all.
func sameVerdict(recipients []uint32, what outcome.What, why site.Failure) []outcome.Verdict {
	verdicts := make([]outcome.Verdict, len(recipients))
	for i, n := range recipients {
		verdicts[i] = outcome.Verdict{Recipient: n, What: what, Kind: why.Kind, Reply: why.Reply}
	}
	return verdicts
}

// send carries out the transaction, while the claim is being committed.
func (w *worker) send(ctx context.Context, a *Attempt) (res transport.Result, err error) {
	defer func() {
		if fault := panics.Caught(w.o.Log, "delivery of "+string(a.Message.Accepted.ID), recover()); fault != nil {
			res, err = untriedResult(a), &transport.Error{Phase: transport.PhaseContent, Err: fault, Ours: true}
			res.Dot = a.begun && a.claiming == nil && a.refusal == nil // the last look has been taken
		}
	}()
	peer := w.conn.Peer()
	a.Peer = peer
	content, err := a.Content()
	if err != nil {
		a.damaged = errors.Is(err, queue.ErrDamaged)
		return untriedResult(a), &transport.Error{Phase: transport.PhaseMail, Err: fmt.Errorf("read the content: %w", err), Ours: true}
	}
	defer func() { _ = content.Close() }()
	if peer.Recipients > 0 && !a.begun {
		a.recipients = a.recipients[:min(peer.Recipients, len(a.recipients))]
	}
	if err := w.claim(ctx, a); err != nil {
		return untriedResult(a), &transport.Error{Phase: transport.PhaseMail, Err: err, Ours: true}
	}
	if err := a.prepare(ctx, content, peer); err != nil {
		return w.unprepared(ctx, a, err)
	}
	defer a.form.Close()
	w.o.Meters.Signed(a.form.Signatures)
	if a.form.BrokenChain != nil {
		w.o.Log.InfoContext(ctx, "ARC chain validation failed; sealing the message with cv=fail", "id", a.Message.Accepted.ID, "error", a.form.BrokenChain)
	}
	ctx, span := w.partSpan(ctx, "smtp.data")
	defer span.End()
	e := a.Envelope()
	w.message = transport.Message{
		ID: a.Message.Accepted.ID, From: a.form.From, Return: e.Return, EnvID: e.EnvID, EightBit: e.EightBit, UTF8: e.UTF8,
		RequireTLS: e.RequireTLS, Priority: e.Priority, DeliverBy: a.left(),
		Size: a.form.Size, Content: a.form.Content, Again: a,
		BeforeDot:  func() error { return w.lastLook(a) },
		Recipients: w.message.Recipients[:0],
	}
	for _, n := range a.recipients {
		r := &a.Message.Recipients[n]
		w.message.Recipients = append(w.message.Recipients, r.Recipient)
		// A server that offers CHUNKING and cannot do it gets another way.
		w.message.Plain = w.message.Plain || r.Attempt > 0
	}
	res, err = w.conn.Send(ctx, &w.message)
	w.sent = err == nil || res.Dot || !ours(err)
	traceReplies(span, &res)
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
		a.damaged = errors.Is(err, queue.ErrDamaged)
	}
	return res, err
}

// unprepared is what a message comes to that has no form to go out in.
func (w *worker) unprepared(ctx context.Context, a *Attempt, err error) (transport.Result, error) {
	res := untriedResult(a)
	var refusal *outgoing.Refusal
	if errors.As(err, &refusal) {
		w.o.Log.ErrorContext(ctx, "failed to prepare the message for delivery", "id", a.Message.Accepted.ID, "error", err)
		res.Mail = refusal.Reply
		return res, nil
	}
	a.damaged = errors.Is(err, queue.ErrDamaged)
	return res, &transport.Error{Phase: transport.PhaseMail, Err: err, Ours: true}
}

// untriedResult is the result of a transaction that was not begun.
func untriedResult(a *Attempt) transport.Result {
	return transport.Result{Rcpts: make([]mail.Reply, len(a.recipients))}
}

// claim has the attempt claimed, once, when there is room for one more claim.
func (w *worker) claim(ctx context.Context, a *Attempt) error {
	if a.takes == 0 {
		takes := int64(2)
		if a.office.Far() {
			takes = 1
		}
		if err := w.unsettled.Acquire(ctx, takes); err != nil {
			return err
		}
		a.takes = takes
	}
	if !a.begun {
		a.beginClaim()
	}
	return a.refusal
}

// judgeSite draws conclusions about the site, and leaves a connection that is of
// no use any more.
func (w *worker) judgeSite(err error, failure site.Failure, res transport.Result, do providers.Action) {
	switch {
	case err == nil && w.conn == nil: // tryNextHost has left this host, and found no other
	case err == nil:
		if res.Worked() {
			w.carried++
			w.lane.Site.Worked()
		}
		if w.conn.Closed() || w.carried >= w.lane.Site.Messages(cmp.Or(w.conn.Peer().Messages, w.o.Messages)) {
			w.disconnect()
		}
	default:
		w.disconnect()
		if w.carried == 0 && !ours(err) && !do.SparesOtherHosts() {
			w.lane.Site.Refused(failure)
		}
	}
}

// recordSoon puts the verdicts on record while the worker goes on; recorded is closed then.
func (w *worker) recordSoon(a *Attempt, j *window.Job, verdicts []outcome.Verdict) (recorded <-chan struct{}) {
	done := make(chan struct{})
	w.learnFrom(verdicts)
	onward := w.planHandover(a, j, verdicts)
	w.o.Recorders.Go(func() {
		defer close(done)
		again := a.Record(verdicts)
		w.handOver(j, onward)
		if !again.IsZero() {
			w.lane.Site.Wanted(w.ourTime(a.office, again))
		}
		w.unsettled.Release(a.takes)
		if a.more || len(a.recipients)+a.settled < len(j.Recipients) {
			again = a.office.Now() // the server takes fewer at a time
		}
		w.o.Window.Done(j, w.ourTime(a.office, again))
	})
	return done
}

// Postpone defers a job that has waited for a failing site for too long.
func (p *Pool) Postpone(j *window.Job) {
	a := p.readJob(j, nil)
	if a == nil {
		p.o.Window.Done(j, time.Time{})
		return
	}
	why, _ := j.Lane.Site.Failing()
	if j.Handling != nil {
		a.Handling = *j.Handling
	}
	a.setHost(why)
	a.hosts, a.ownClock = j.Lane.Site.Hosts(), j.WaysOut != nil
	again := a.Record(sameVerdict(a.recipients, outcome.Deferred, why))
	p.o.Window.Done(j, p.ourTime(a.office, again))
}
