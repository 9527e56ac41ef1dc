package worker

import (
	"context"
	"io"
	"slices"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/egress"
	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/security/tlspolicy"
)

// claimTimeout is how long a claim may take to be committed.
const claimTimeout = 30 * time.Second

// Attempt is one execution of a job. It must be used by one goroutine at a time.
type Attempt struct {
	outcome.Attempt

	// These fields hold the hosts that an attempt may use, how to reach them, and which of them have failed.
	hosts       []route.Host
	failedHosts []failures.Key
	// policy is the TLS policy for connections.
	policy *tlspolicy.Policy
	// egressSettings holds the egress settings. If nil, the system defaults apply.
	egressSettings *egress.Config
	// propagateTrace is set if the hosts receive a traceparent header.
	propagateTrace bool
	// ownRetryTime is set if the mail has other upstreams. Its retry time then must not count from failures that
	// other mail saw at these hosts.
	ownRetryTime bool

	// These fields track an attempt's progress from address to address.
	//
	// settled counts the recipients whose outcome was decided at an earlier host. more is set if some of them
	// are due again immediately.
	decidedEarlier int
	hasReturned    bool
	// singleUse is set if the connection is only for this message. A lower-preference host receives only mail
	// that other hosts have deferred, and every message gets its own chance of TLS.
	singleUse bool
	// leaderSite is this node's destination for the mail of a helper's attempt, or nil.
	leaderSite *site.Site
	// site is the destination, or nil if routing found none, and stage is how far the attempt has got there.
	site  *site.Site
	stage delegation.Stage
	// stalledAt is when the last session setup or transaction began, if it has timed out before the content.
	// stalledInEnvelope is set if that was at MAIL or RCPT.
	stalledAt         time.Time
	stalledInEnvelope bool
	// breakerResults holds the envelopes of the last transaction, if the destination has a circuit breaker.
	breakerResults []breaker.Result
	// repliesAfterContent is set if the host has replied for each recipient after the content, as in LMTP.
	repliesAfterContent bool
	// round is the job's Round, plus the transmissions since.
	round activequeue.Round
	// parts has a channel for each earlier host, which is closed once the outcomes there are recorded.
	parts []chan struct{}

	// session is set if this node makes the attempt as a helper, under the number sessionAttempt. delegated is set on
	// the leader's counterpart of such an attempt.
	session        *delegation.Session
	sessionAttempt int
	delegated      event.Delegation

	pool       *Pool
	leader     *leader.Leader
	recipients []uint32
	startedAt  time.Time
	// prepared is the message as it is sent, after conversion and signing.
	prepared outgoing.Prepared
	// damaged is set if the stored content differs from what was accepted.
	damaged bool
	// unsent is set if the message could not be prepared, so that the host has not seen it.
	unsent bool
	// withheld is set if its sender is paused, so that the verdicts repeat the reply to another message.
	withheld bool

	// spanContext is the attempt's span, and routeSpan that of the routing which led to it. Each is invalid if
	// there is none.
	spanContext, routeSpan trace.SpanContext

	// These fields track the claim of an attempt.
	//
	// proposed is set once the claim has been proposed. claiming is non-nil until its result is known, and
	// claimErr is set if it failed.
	proposed     bool
	pendingClaim *leader.PendingClaim
	claimErr     error
	// claim is valid after awaitClaim has succeeded.
	claim     leader.Claim
	claimSpan trace.Span
	// weight is how much of the worker's unrecorded semaphore the claim holds.
	weight int64
}

// NewAttempt returns an attempt for the given recipients of m. recipients is nil if the attempt only records
// outcomes for recipients that are not tried.
func (p *Pool) NewAttempt(q *leader.Leader, m *state.Message, recipients []uint32) *Attempt {
	return &Attempt{
		pool: p, leader: q, recipients: recipients, startedAt: p.o.Now(),
		Message: m, By: p.o.Process, Term: q.Term(),
		OpenContent: contentOpener(q, m),
	}
}

// contentOpener returns the value of outcome.Attempt.OpenContent for m.
func contentOpener(q *leader.Leader, m *state.Message) func() (io.ReadCloser, error) {
	return func() (io.ReadCloser, error) { return q.OpenContent(&m.Accepted) }
}

// SetRoute stores the routing result in the attempt.
func (a *Attempt) SetRoute(router string, t route.Target, handling *mail.Handling) {
	a.Router = router
	a.Transport = t.Transport
	a.propagateTrace = t.PropagateTrace
	a.policy = t.Policy
	a.hosts = t.Hosts
	a.MX = !t.Configured
	a.egressSettings = t.Egress
	if handling != nil {
		a.Handling = *handling
	}
}

// setHost stores the host name and IP address at which the attempt failed.
func (a *Attempt) setHost(failure site.Failure) {
	a.Host = failure.Host
	a.IP = failure.IP
}

// remainingDeadline returns the time left until the DELIVERBY deadline, or nil if the message has none.
func (a *Attempt) remainingDeadline() *transport.Deadline {
	by := a.Message.Accepted.Envelope.DeliverBy
	if by.IsZero() {
		return nil
	}
	return &transport.Deadline{Remaining: by.At.Sub(a.leader.Now()), Return: by.Return, Trace: by.Trace}
}

// isOverdue reports whether a DELIVERBY deadline in return mode has passed, so that the message must bounce.
func (a *Attempt) isOverdue() bool {
	by := a.Message.Accepted.Envelope.DeliverBy
	return by.Return && by.HasPassed(a.leader.Now())
}

// prepareContent converts, rewrites and signs the content for peer, and stores the result in a.form.
func (a *Attempt) prepareContent(ctx context.Context, content io.Reader, peer transport.Peer) error {
	defer tracing.RecordWait(ctx, "delivery.prepare", time.Now())
	accepted := &a.Message.Accepted
	l := outgoing.Input{
		ID: accepted.ID, Content: content, Open: a.OpenContent, Size: accepted.Size,
		PolicyInput: a.PolicyInput(0), From: a.Envelope().From, Forwarded: recipient.IsForwarded(a.Message, a.recipients[0]),
		FinalDelivery: a.FinalDelivery, TopFields: a.traceFields(),
		Add: a.Handling.Add, Remove: a.Handling.Remove, UTF8: accepted.Envelope.UTF8, Now: a.pool.o.Queue.Now(), Transport: a.Transport,
		Untrusted: func() bool { return !a.pool.o.Queue.IsOwnMail(accepted) },
		Confined:  recipient.IsConfined(a.pool.rules.Load().Router, a.Message),
	}
	l.SetDoubleBounce(accepted.IsDoubleBounce())
	l.SetLongLines(slices.Contains(accepted.Rules, event.LongLinesMarker))
	l.PolicyInput.Span = trace.SpanFromContext(ctx)
	l.Edit(accepted.Header)
	err := l.Convert(peer.SevenBit, a.egressSettings.Conversion())
	if err == nil {
		a.prepared, err = a.pool.rules.Load().Outgoing.Prepare(ctx, l)
	}
	return err
}

// Open implements transport.Source. It reopens the outbound content.
func (a *Attempt) Open() (io.ReadCloser, error) { return a.prepared.Open() }

// PolicyInput implements transport.Source. It returns the policy variables for the attempt's i-th recipient.
func (a *Attempt) PolicyInput(i int) *policy.Input {
	f := recipient.PolicyVariables(a.Message, a.recipients[i])
	f.Data = a.Handling.Data
	return a.pool.rules.Load().Router.VariablesFor(a.Router, f)
}

// beginClaim proposes the claim without waiting for it, so that the commit overlaps with the SMTP dialogue.
func (a *Attempt) beginClaim() {
	a.proposed = true
	if a.isFallback() {
		return // see claimFallback
	}
	if a.session != nil {
		a.claimErr = a.requestClaim()
		return
	}
	_, a.claimSpan = a.ChildSpan(a.pool.o.RecordCtx, "queue.claim")
	options := leader.ClaimOptions{Delegation: a.delegated, SecondTry: a.isSecondTry()}
	a.pendingClaim, a.claimErr = a.leader.BeginClaim(a.Message.Accepted.ID, a.recipients, options)
	if a.claimErr != nil {
		tracing.End(a.claimSpan, a.claimErr)
	}
}

// awaitClaim waits for the proposed claim, if there is one, and returns its error.
func (a *Attempt) awaitClaim() error {
	if a.pendingClaim != nil {
		a.claim, a.claimErr = a.pendingClaim.Wait(a.pool.o.RecordCtx, claimTimeout)
		if a.claimErr != nil {
			a.claimSpan.SetStatus(codes.Error, a.claimErr.Error())
		}
		if a.claimSpan.IsRecording() { // the claim may have been committed long before it was needed
			a.claimSpan.End(trace.WithTimestamp(a.pendingClaim.VerdictTime()))
		}
		a.pendingClaim = nil
	}
	return a.claimErr
}

// unhealthyStoreError prevents sending a message whose outcome could not be committed.
type unhealthyStoreError struct{}

// Error implements error.
func (unhealthyStoreError) Error() string {
	return "the delivery was stopped because this node's storage is unhealthy or its leader lease has expired"
}

// Unwrap returns leader.ErrLeadershipLost, because the attempt ends in the same way.
func (unhealthyStoreError) Unwrap() error { return leader.ErrLeadershipLost }

// fencingCheck runs right before the final dot. It returns an error unless the claim is committed, this node
// may still deliver, and the recipients are still to be sent.
func (a *Attempt) fencingCheck() error {
	if err := a.awaitClaim(); err != nil {
		return err
	}
	if a.isFallback() {
		return a.claimFallback()
	}
	if a.session != nil {
		return a.requestPermit()
	}
	if !a.pool.o.Dispatcher.MayDeliver(a.leader) {
		return unhealthyStoreError{}
	}
	if !a.leader.IsDeliverable(a.Message, a.recipients) {
		return leader.ErrStale
	}
	return a.leader.CheckFence(a.claim)
}
