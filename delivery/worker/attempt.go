package worker

import (
	"context"
	"fmt"
	"io"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/outcome"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/sorting"
	"quorumta/delivery/transport"
	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/state"
)

// claimTimeout is how long a claim may take to be committed.
const claimTimeout = 30 * time.Second

// Attempt is one job being carried out. One goroutine at a time uses it.
type Attempt struct {
	outcome.Attempt
	whereto
	onward
	pool       *Pool
	office     *queue.Office
	recipients []uint32
	began      time.Time
	// form is the form in which the message goes out.
	form outgoing.Form
	// damaged: the stored content is not what was accepted.
	damaged bool

	spanContext trace.SpanContext
	right
}

// right is an attempt's claim.
type right struct {
	// begun: a claim has, and is claiming until it is known, or there is a refusal.
	begun    bool
	claiming *queue.Claiming
	refusal  error
	// claim is what came of it, once awaitClaim has said so.
	claim     queue.Claim
	claimSpan trace.Span
	// takes is what it takes of the room that its connection has for claims.
	takes int64
}

// NewAttempt makes an attempt at recipients of a message; none, where only outcomes are to
// be recorded of recipients that are not tried.
func (p *Pool) NewAttempt(q *queue.Office, m *state.Message, recipients []uint32) *Attempt {
	return &Attempt{
		pool: p, office: q, recipients: recipients, began: p.o.Now(),
		Attempt: outcome.Attempt{
			Message: m, By: p.o.Process, Term: q.Term(),
			Content: func() (io.ReadCloser, error) {
				return q.Open(&m.Accepted)
			},
		},
	}
}

// SetRoute notes where the attempt goes, and what routers have said of it.
func (a *Attempt) SetRoute(router string, t route.Target, handling *mail.Handling) {
	a.Router, a.Transport, a.traced, a.policy = router, t.Transport, t.Trace, t.Policy
	a.hosts, a.MX, a.way = t.Hosts, !t.Named, t.Way
	if handling != nil {
		a.Handling = *handling
	}
}

// setHost notes where the attempt has come to.
func (a *Attempt) setHost(where site.Failure) { a.Host, a.IP = where.Host, where.IP }

// startSpan begins the attempt's span: in the message's own trace while that is
// young, else in one of its own that links to it.
func (a *Attempt) startSpan(ctx context.Context) (context.Context, trace.Span) {
	parent := acceptedBy(a.Message)
	options := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindClient)}
	switch {
	case !parent.IsValid():
	case a.office.Now().Sub(a.Message.At) <= traceAge:
		ctx = trace.ContextWithRemoteSpanContext(ctx, parent)
	default:
		options = append(options, trace.WithLinks(trace.Link{SpanContext: parent}))
	}
	ctx, span := a.pool.o.Tracer.Start(ctx, "delivery.attempt", options...)
	a.spanContext = span.SpanContext()
	if span.IsRecording() {
		span.SetAttributes(attributes(a.Message, a.office.Shard())...)
	}
	return ctx, span
}

// partSpan begins a part of the span in ctx. Where nobody records that one, it is
// the part as well: its end says nothing.
func (p *Pool) partSpan(ctx context.Context, name string) (context.Context, trace.Span) {
	if whole := trace.SpanFromContext(ctx); !whole.IsRecording() {
		return ctx, whole
	}
	return p.o.Tracer.Start(ctx, name)
}

// traceparent is what goes before the content: for a host that is trusted, where the
// attempt is in its trace (W3C Trace Context, section 3.2). The one who reads it
// takes the topmost, as with Received; what came with the message stays.
func (a *Attempt) traceparent() string {
	if !a.traced {
		return ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(trace.ContextWithSpanContext(context.Background(), a.spanContext), carrier)
	value := carrier.Get("traceparent")
	if value == "" {
		return ""
	}
	return "traceparent: " + value + "\r\n"
}

// left is what is left now of the time by which the message is to be delivered; nil
// where there is none.
func (a *Attempt) left() *transport.Deadline {
	by := a.Message.Accepted.Envelope.DeliverBy
	if by.IsZero() {
		return nil
	}
	return &transport.Deadline{Left: by.At.Sub(a.office.Now()), Return: by.Return, Trace: by.Trace}
}

// overdue reports whether the time has passed after which the message goes back to its sender.
func (a *Attempt) overdue() bool {
	by := a.Message.Accepted.Envelope.DeliverBy
	return by.Return && by.Passed(a.office.Now())
}

// prepare gives the content the form in which it goes out to a peer.
func (a *Attempt) prepare(ctx context.Context, content io.Reader, peer transport.Peer) error {
	accepted := &a.Message.Accepted
	l := outgoing.Letter{
		ID: accepted.ID, Content: content, Open: a.Content, Size: accepted.Size,
		Facts: a.Facts(0), From: a.Envelope().From, Forwarded: sorting.Forwarded(a.Message, a.recipients[0]), Delivers: a.Delivers, Top: a.traceparent(),
		Add: a.Handling.Add, Remove: a.Handling.Remove, UTF8: accepted.Envelope.UTF8, Now: a.pool.o.Now(), Transport: a.Transport,
	}
	l.Edit(accepted.Header)
	err := l.Fit(peer.SevenBit, a.way.Conversion())
	if err == nil {
		a.form, err = a.pool.rules.Load().Outgoing.Prepare(ctx, l)
	}
	return err
}

// Open implements transport.Source.
func (a *Attempt) Open() (io.ReadCloser, error) { return a.form.Open() }

// Facts implements transport.Source.
func (a *Attempt) Facts(i int) *policy.Facts {
	f := recipient.Facts(a.Message, a.recipients[i])
	f.Data = a.Handling.Data
	return a.pool.rules.Load().Router.Seen(a.Router, f)
}

// beginClaim puts the claim of the recipients on its way: it takes about as long as
// the server takes to answer.
func (a *Attempt) beginClaim() {
	a.begun = true
	_, a.claimSpan = a.ChildSpan(a.pool.o.Records, "queue.claim")
	a.claiming, a.refusal = a.office.Begin(a.Message.Accepted.ID, a.recipients)
}

// awaitClaim waits for the claim that has begun.
func (a *Attempt) awaitClaim() error {
	if a.claiming != nil {
		a.claim, a.refusal = a.claiming.Wait(a.pool.o.Records, claimTimeout)
		a.claiming = nil
		if a.refusal != nil {
			a.claimSpan.SetStatus(codes.Error, a.refusal.Error())
		}
		a.claimSpan.End()
	}
	return a.refusal
}

// errSick: nothing is sent whose outcome could not be recorded.
var errSick = fmt.Errorf("%w: the store is unhealthy", queue.ErrNotInOffice)

// lastLook is asked right before the final dot.
func (a *Attempt) lastLook() error {
	if err := a.awaitClaim(); err != nil {
		return err
	}
	if !a.pool.o.Dispatcher.MayDeliver(a.office) {
		return errSick
	}
	if !a.office.Goes(a.Message) {
		return queue.ErrStale
	}
	return a.office.MaySend(a.claim)
}
