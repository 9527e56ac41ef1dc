package smtp_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/internal/tracing"
	"quorumta/policy/filter"
	"quorumta/smtp"
)

// dialTraced starts a server that records its spans, and returns a trusted client after EHLO. finish ends the
// session and returns the spans by name.
func dialTraced(t *testing.T, change func(*smtp.Options)) (h *testServer, c *client, finish func() map[string]sdk.ReadOnlySpan) {
	spans := tracetest.NewSpanRecorder()
	h = open(t, func(o *smtp.Options) {
		change(o)
		o.Policy.TrustedTraceNetwork, o.Tracer = "loopback", sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("")
	})
	c = h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	return h, c, func() map[string]sdk.ReadOnlySpan {
		c.command("QUIT", "221")
		c.expectClose()
		byName := map[string]sdk.ReadOnlySpan{}
		for _, s := range spans.Ended() {
			byName[s.Name()] = s
		}
		return byName
	}
}

// brokenScanner is a filter that reads a message and then fails.
type brokenScanner struct{ io.Writer }

func (s brokenScanner) Begin(context.Context, *filter.Mail) (filter.Scan, error) { return s, nil }
func (brokenScanner) Close() error                                               { return nil }
func (brokenScanner) Finish(context.Context) (filter.Finding, error) {
	return filter.Finding{}, errors.New("out of order")
}

// Lookups at RCPT precede the header that names their trace.
func TestLookupsAndFiltersAreInTheClientsTrace(t *testing.T) {
	h, c, finish := dialTraced(t, func(o *smtp.Options) {
		o.Policy = testPolicy(t, `dns.takes_mail(sender.domain)`)
		o.Policy.Sources.AcceptsMail = func(ctx context.Context, _ string) (bool, error) {
			_, span := tracing.Start(ctx, "dns")
			span.End()
			return true, nil
		}
		o.Policy.Inspection.Filters = filter.Chain{{Name: "scanner", FailOpen: true, Filter: brokenScanner{io.Discard}}}
	})
	id := c.send("traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\r\nTracestate: a=1,\r\n b=2\r\n\r\nx\r\n")
	spans := finish()
	for child, parent := range map[string]string{
		"dns": "policy.query", "policy.query": "policy.rcpt", "policy.rcpt": "smtp.transaction",
		"smtp.receive": "smtp.transaction", "filter": "smtp.transaction",
	} {
		s := spans[child]
		if s == nil || spans[parent] == nil || !s.Parent().Equal(spans[parent].SpanContext()) ||
			s.Parent().TraceID().String() != "0af7651916cd43dd8448eb211c80319c" {
			t.Fatalf("span %s = %+v, want a child of %s in the client's trace", child, s, parent)
		}
	}
	if got := spans["smtp.transaction"].Attributes(); !slices.Contains(got, attribute.String("quorumta.application", "client:127.0.0.1")) {
		t.Errorf("the transaction's span has the attributes %v, want its application", got)
	}
	if s := spans["filter"]; s.Status().Code != codes.Error || !slices.Contains(s.Attributes(), attribute.String("quorumta.filter", "scanner")) {
		t.Errorf("the filter's span has the status %v and the attributes %v, want an error and its name", s.Status(), s.Attributes())
	}
	if got := h.accepted(id).TraceState(); got != "a=1,b=2" {
		t.Errorf("stored tracestate = %q, want a=1,b=2", got)
	}
}

func TestTraceStateOfAnEarlierRelayIsIgnored(t *testing.T) {
	const parent = "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\r\n"
	h, c, _ := dialTraced(t, func(*smtp.Options) {})
	for _, content := range []string{parent + parent + "tracestate: a=1\r\n\r\n", parent + "\r\ntracestate: a=1\r\n"} {
		if got := h.accepted(c.send(content)).TraceState(); got != "" {
			t.Errorf("stored tracestate of %q = %q, want none", content, got)
		}
	}
}

func TestOnlyTheConfiguredPropagatorIsUsed(t *testing.T) {
	_, c, finish := dialTraced(t, func(o *smtp.Options) { o.Propagator = propagation.NewCompositeTextMapPropagator() })
	c.send("traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\r\n\r\nx\r\n")
	if parent := finish()["smtp.transaction"].Parent(); parent.IsValid() {
		t.Errorf("parent = %v, want none", parent)
	}
}

func TestUnsampledTransactionCreatesNoSpans(t *testing.T) {
	_, c, finish := dialTraced(t, func(*smtp.Options) {})
	c.send("traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00\r\n\r\nx\r\n")
	if spans := finish(); len(spans) > 0 {
		t.Errorf("spans = %v, want none", spans)
	}
}

func TestRejectedSenderIsAnErrorInTheTrace(t *testing.T) {
	_, c, finish := dialTraced(t, func(*smtp.Options) {})
	c.command("MAIL FROM:<a@b..example>", "5")
	if s := finish()["smtp.transaction"]; s == nil || s.Status().Code != codes.Error {
		t.Errorf("smtp.transaction = %+v, want a span with the status Error", s)
	}
}
