package tracing

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// A PendingSpan span buffers up to maxPendingSteps steps. The last reservedSteps of them are left for steps that
// are slow or fail, so that a long list of recipients cannot crowd out the step that matters.
const (
	maxPendingSteps = 300
	reservedSteps   = 100
)

// PendingSpan stands in for a span that cannot be started yet because its parent, and therefore its sampling
// decision, is unknown. Steps are started under it as usual, and are exported once Resolve supplies the real
// span. Steps that are still running then, or start later, follow. It is safe for concurrent use.
//
// It supports attributes, a status and steps, and ignores the other methods of trace.Span.
type PendingSpan struct {
	noop.Span
	// root is nil for the span that stands in. Its mutex guards all of its descendants.
	root, parent *PendingSpan
	mu           sync.Mutex
	// steps lists the root's buffered descendants, parents first.
	steps []*PendingSpan

	name               string
	kind               trace.SpanKind
	startedAt, endedAt time.Time
	attributes         []attribute.KeyValue
	status             codes.Code
	description        string
	// buffered is set once the step is in the root's list.
	buffered bool
	// real is nil until the span has been started.
	real trace.Span
}

// NewPendingSpan returns the stand-in for a span that begins now.
func NewPendingSpan() *PendingSpan { return &PendingSpan{startedAt: time.Now()} }

// StartTime returns the start time for the real span. If p is nil, it returns the zero time, which means now.
func (p *PendingSpan) StartTime() time.Time {
	if p == nil {
		return time.Time{}
	}
	return p.startedAt
}

// lock locks the tree that p belongs to and returns its root.
func (p *PendingSpan) lock() *PendingSpan {
	root := p
	if p.root != nil {
		root = p.root
	}
	root.mu.Lock()
	return root
}

// startChild returns a new step under p.
func (p *PendingSpan) startChild(name string, start time.Time, kind trace.SpanKind) *PendingSpan {
	if start.IsZero() {
		start = time.Now()
	}
	root := p.lock()
	defer root.mu.Unlock()
	child := &PendingSpan{root: root, parent: p, name: name, kind: kind, startedAt: start}
	if root.real != nil || len(root.steps) < maxPendingSteps-reservedSteps {
		child.retainLocked()
	}
	return child
}

// retainLocked buffers the step and its ancestors, or starts their spans if the root has been resolved.
func (p *PendingSpan) retainLocked() {
	if p.root == nil || p.buffered {
		return
	}
	p.parent.retainLocked()
	p.buffered = true
	if p.root.real != nil {
		p.exportLocked()
		return
	}
	p.root.steps = append(p.root.steps, p)
}

// exportLocked starts the step's real span under that of its parent, and replays the buffered calls.
func (p *PendingSpan) exportLocked() {
	if !p.root.real.IsRecording() {
		p.real = noopSpan()
		return
	}
	parent := trace.ContextWithSpan(context.Background(), p.parent.real) // it may have ended already
	_, p.real = p.root.real.TracerProvider().Tracer(scope).Start(parent, p.name, trace.WithTimestamp(p.startedAt), trace.WithSpanKind(p.kind))
	p.real.SetAttributes(p.attributes...)
	p.real.SetStatus(p.status, p.description)
	if !p.endedAt.IsZero() {
		p.real.End(trace.WithTimestamp(p.endedAt))
	}
}

// Resolve makes span the parent of all steps under p. If it is not being recorded, they are dropped. Resolve
// must be called at most once, and does nothing if p is nil.
func (p *PendingSpan) Resolve(span trace.Span) {
	if p == nil {
		return
	}
	defer p.lock().mu.Unlock()
	steps := p.steps
	p.real = span
	p.steps = nil
	if !span.IsRecording() {
		return
	}
	for _, step := range steps {
		step.exportLocked()
	}
}

// IsRecording implements trace.Span. It is true until the real span turns out not to be recorded, and false if
// p is nil.
func (p *PendingSpan) IsRecording() bool {
	if p == nil {
		return false
	}
	root := p.lock()
	defer root.mu.Unlock()
	return root.real == nil || root.real.IsRecording()
}

// SpanContext implements trace.Span. It is invalid until the real span has been started.
func (p *PendingSpan) SpanContext() trace.SpanContext {
	defer p.lock().mu.Unlock()
	if p.real == nil {
		return trace.SpanContext{}
	}
	return p.real.SpanContext()
}

// SetAttributes implements trace.Span.
func (p *PendingSpan) SetAttributes(attributes ...attribute.KeyValue) {
	defer p.lock().mu.Unlock()
	if p.real != nil {
		p.real.SetAttributes(attributes...)
	} else if p.root != nil {
		p.attributes = append(p.attributes, attributes...)
	}
}

// SetStatus implements trace.Span.
func (p *PendingSpan) SetStatus(status codes.Code, description string) {
	defer p.lock().mu.Unlock()
	if p.real != nil {
		p.real.SetStatus(status, description)
	}
	p.status = status
	p.description = description
}

// End implements trace.Span. It ignores the options.
func (p *PendingSpan) End(...trace.SpanEndOption) {
	root := p.lock()
	defer root.mu.Unlock()
	if p == root || !p.endedAt.IsZero() {
		return
	}
	p.endedAt = time.Now()
	switch {
	case p.real != nil:
		p.real.End()
	case len(root.steps) < maxPendingSteps && (p.status == codes.Error || p.endedAt.Sub(p.startedAt) >= minWait):
		p.retainLocked()
	}
}
