package tracing

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
)

// newTracer returns a tracer with the given sampler, and a function that returns its ended spans by name.
func newTracer(sampler sdk.Sampler) (trace.Tracer, func() map[string]sdk.ReadOnlySpan) {
	spans := tracetest.NewSpanRecorder()
	return sdk.NewTracerProvider(sdk.WithSpanProcessor(spans), sdk.WithSampler(sampler)).Tracer(""), func() map[string]sdk.ReadOnlySpan {
		byName := map[string]sdk.ReadOnlySpan{}
		for _, s := range spans.Ended() {
			byName[s.Name()] = s
		}
		return byName
	}
}

func TestUnsampledStepsAllocateNothing(t *testing.T) {
	tracer, ended := newTracer(sdk.NeverSample())
	unsampled, span := tracer.Start(t.Context(), "root")
	pending, failure := NewPendingSpan(), errors.New("failed")
	pending.Resolve(span)
	for _, ctx := range []context.Context{t.Context(), unsampled, trace.ContextWithSpan(t.Context(), pending)} {
		allocations := testing.AllocsPerRun(100, func() {
			ctx, span := Start(WithSpan(ctx, (*PendingSpan)(nil)), "step")
			RecordWait(ctx, "wait", time.Now().Add(-time.Hour))
			End(span, failure)
		})
		if allocations > 0 || len(ended()) > 0 {
			t.Errorf("%v allocations and the spans %v, want none", allocations, ended())
		}
	}
}

func TestPendingStepsKeepTheirTimesAndParents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer, ended := newTracer(sdk.AlwaysSample())
		pending := NewPendingSpan()
		ctx := WithSpan(t.Context(), pending)
		inOuter, outer := Start(ctx, "outer")
		_, inner := Start(inOuter, "inner")
		inner.SetAttributes(attribute.Int("n", 1))
		time.Sleep(time.Second)
		End(inner, errors.New("failed"))
		outer.End()
		_, running := Start(ctx, "running")
		time.Sleep(time.Second)
		_, root := tracer.Start(t.Context(), "root", trace.WithTimestamp(pending.StartTime()))
		pending.Resolve(root)
		_, late := Start(inOuter, "late")
		time.Sleep(time.Second)
		late.End()
		running.End()
		root.End()
		spans := ended()
		for name, want := range map[string]struct {
			parent  string
			seconds time.Duration
		}{"outer": {"root", 1}, "inner": {"outer", 1}, "running": {"root", 2}, "late": {"outer", 1}} {
			s := spans[name]
			if s == nil || !s.Parent().Equal(spans[want.parent].SpanContext()) || s.EndTime().Sub(s.StartTime()) != want.seconds*time.Second {
				t.Fatalf("span %s = %+v, want %d s under %s", name, s, want.seconds, want.parent)
			}
		}
		if s := spans["inner"]; s.Status().Code != codes.Error || len(s.Attributes()) != 1 {
			t.Errorf("inner has status %v and attributes %v, want an error and one attribute", s.Status(), s.Attributes())
		}
	})
}

func TestPendingIsBoundedButKeepsSlowSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer, ended := newTracer(sdk.AlwaysSample())
		pending := NewPendingSpan()
		for i := range 5000 {
			ctx, outer := Start(WithSpan(t.Context(), pending), fmt.Sprint("outer", i))
			_, inner := Start(ctx, fmt.Sprint("inner", i))
			if i >= 1000 {
				time.Sleep(time.Second)
			}
			inner.End()
			outer.End()
		}
		_, root := tracer.Start(t.Context(), "root")
		pending.Resolve(root)
		spans := ended()
		if len(spans) > maxPendingSteps || spans["inner1000"] == nil || !spans["inner1000"].Parent().Equal(spans["outer1000"].SpanContext()) {
			t.Errorf("got %d spans and inner1000 = %v; want at most %d, including the first slow step", len(spans), spans["inner1000"], maxPendingSteps)
		}
	})
}

func TestLongTraceStateLosesWholeEntries(t *testing.T) {
	entry := func(key string) string { return key + "=" + strings.Repeat("x", 200) }
	c := Extract(nil, propagation.MapCarrier{
		"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
		"tracestate":  entry("a") + "," + entry("b") + "," + entry("c"),
	})
	if got, want := c.TraceState().String(), entry("a")+","+entry("b"); got != want || !c.IsSampled() {
		t.Errorf("tracestate = %q, sampled %t; want %q, true", got, c.IsSampled(), want)
	}
}
