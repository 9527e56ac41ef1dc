package intake

import (
	"strings"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/mail"
	"quorumta/queue/event"
)

func TestRedirectedMessageHasNoRaftSpan(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	o := (&shards{verdict: applied}).options(t)
	o.Tracer = trace.NewTracerProvider(trace.WithSpanProcessor(spans)).Tracer("queue")
	store := func(event.Group) error { return nil }
	prefix := func(mail.MessageID) []byte { return nil }
	if err := New(o).SubmitTo(t.Context(), store, 1, prefix, strings.NewReader("text"), Submission{}); err != nil {
		t.Fatal(err)
	}
	if ended := spans.Ended(); len(ended) != 1 || ended[0].Name() != "queue.submit" {
		t.Errorf("got %d spans, want only queue.submit", len(ended))
	}
}

// One query finds all spans of a message, and the older attribute names remain.
func TestSpansNameTheirMessage(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	s := &shards{verdict: applied}
	o := s.options(t)
	o.Tracer = trace.NewTracerProvider(trace.WithSpanProcessor(spans)).Tracer("queue")
	u := begin(t, o)
	write(t, u, 10)
	id, err := u.Commit(Submission{})
	if err != nil {
		t.Fatal(err)
	}
	if n := len(spans.Ended()); n != 2 {
		t.Errorf("got %d spans, want 2", n)
	}
	for _, s := range spans.Ended() {
		attrs := map[attribute.Key]string{}
		for _, kv := range s.Attributes() {
			attrs[kv.Key] = kv.Value.String()
		}
		if attrs["quorumta.message.id"] != string(id) || attrs["message.id"] != string(id) || attrs["quorumta.message.size"] != attrs["message.size"] {
			t.Errorf("span %s has attributes %v, want the message ID and size under both the old and new names", s.Name(), attrs)
		}
	}
}
