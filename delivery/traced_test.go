package delivery

import (
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// The span of a failed attempt has an error status and attributes, and the resulting DSN is in the same trace.
func TestTraceRecordsFailedAttempts(t *testing.T) {
	for name, c := range map[string]struct {
		verb, reply, kind, outcome string
		refuse                     bool
	}{
		"MAIL for now":  {verb: "MAIL", reply: "452 4.3.1 full", kind: "452", outcome: "deferred"},
		"RCPT for good": {verb: "RCPT", reply: "550 5.1.1 who?", kind: "550", outcome: "failed"},
		"dot for good":  {verb: ".", reply: "554 5.7.1 no", kind: "554", outcome: "failed"},
		"no answer":     {verb: ".", reply: "close", kind: "lost", outcome: "deferred"},
		"no connection": {refuse: true, kind: "connect", outcome: "deferred"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				spans := tracetest.NewSpanRecorder()
				provider := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
				h := open(t, func(o *Options) { o.Tracer = provider.Tracer("delivery") })
				a, sender := h.remote("a.example"), h.remote("sender.example")
				a.refuse = c.refuse
				a.reply = always(c.verb, c.reply)
				time.Sleep(time.Second) // a new leader holds back messages whose clients still await a reply
				h.submit(func(s *intake.Submission) {
					s.Trace = event.Trace{TraceID: [16]byte{1}, SpanID: [8]byte{2}, Flags: 1}
				}, "1@a.example")
				time.Sleep(time.Minute)
				h.stop()
				attempts := 0
				for _, s := range spans.Ended() {
					if s.SpanContext().TraceID() != [16]byte{1} {
						t.Errorf("%s is in another trace", s.Name())
					}
					if s.Name() != "delivery.attempt" {
						continue
					}
					attrs := map[attribute.Key]string{}
					for _, kv := range s.Attributes() {
						attrs[kv.Key] = kv.Value.String()
					}
					if attrs["server.address"] != "a.example" {
						continue // the DSN's attempt
					}
					attempts++
					if s.Status().Code != codes.Error || attrs["error.type"] != c.kind ||
						attrs["quorumta.outcome"] != c.outcome || attrs["quorumta.message.id"] != attrs["message.id"] {
						t.Errorf("span status %v, attributes %v; want an error of type %s with outcome %s", s.Status(), attrs, c.kind, c.outcome)
					}
				}
				if reported := len(sender.got()) == 1; attempts == 0 || reported != (c.outcome == "failed") {
					t.Errorf("%d attempt spans, DSN sent %v; want at least one span, and a DSN only for a permanent failure", attempts, reported)
				}
			})
		})
	}
}
