package dns

import (
	"net/netip"
	"slices"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

// Client names have a cache of their own, whose queries are traced like all others.
func TestReverseLookupsAreTraced(t *testing.T) {
	r := newResolver(t, Options{Servers: []netip.AddrPort{serve(t, reverseZone())}})
	for addr, want := range map[string]codes.Code{"198.51.100.1": codes.Unset, "198.51.100.4": codes.Error} {
		spans := tracetest.NewSpanRecorder()
		ctx, _ := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("").Start(t.Context(), "transaction")
		_, _ = r.LookupAddr(ctx, netip.MustParseAddr(addr))
		got := spans.Ended()
		if len(got) == 0 || !slices.Contains(got[0].Attributes(), attribute.String("dns.question.type", "PTR")) || got[len(got)-1].Status().Code != want {
			t.Errorf("spans for %s = %+v, want a PTR query first and the status %v last", addr, got, want)
		}
	}
}
