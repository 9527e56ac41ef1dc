package queue_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"quorumta/mail"
	"quorumta/queue"
)

// Each follower's part of a commit appears in the message's trace, but only if that is sampled.
func TestFollowersAreInTheTrace(t *testing.T) {
	var mu sync.Mutex
	all := map[string]*tracetest.SpanRecorder{}
	w := &world{names: []string{"n1", "n2", "n3"}, shards: 1, tracer: func(name string) trace.Tracer {
		mu.Lock()
		defer mu.Unlock()
		all[name] = tracetest.NewSpanRecorder()
		return sdk.NewTracerProvider(sdk.WithSpanProcessor(all[name])).Tracer("test")
	}}
	w.run(t, func(t *testing.T, w *world) {
		time.Sleep(10 * time.Second) // until all nodes know each other's version
		_, leader := w.awaitLeader(1)
		unsampled := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}})
		for _, ctx := range []context.Context{t.Context(), trace.ContextWithSpanContext(t.Context(), unsampled)} {
			u, err := leader.queue.Begin(ctx, func(mail.MessageID) []byte { return nil })
			if err != nil {
				t.Fatal(err)
			}
			if _, err := u.Write(make([]byte, 1<<20)); err != nil { // the parts create no spans
				t.Fatal(err)
			}
			if _, err := u.Commit(queue.Submission{Envelope: mail.Envelope{
				From: mail.Address{Local: "a", Domain: "b.example"}, Recipients: []mail.Recipient{{Address: mail.Address{Local: "c", Domain: "d.example"}}},
			}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // for the last follower
		}
		var commit trace.SpanContext
		for _, s := range all[leader.name].Ended() {
			if s.Name() == "raft.commit" {
				commit = s.SpanContext()
			}
		}
		for name, spans := range all {
			var got []string
			for _, s := range spans.Ended() {
				if s.Name() != "raft.append" {
					continue
				}
				got = append(got, name)
				if s.Parent().SpanID() != commit.SpanID() || s.Parent().TraceID() != commit.TraceID() || s.EndTime().Before(s.StartTime()) {
					t.Errorf("%s: span parent = %+v, want %v", name, s.Parent(), commit)
				}
			}
			want := []string{name}
			if name == leader.name {
				want = nil
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s has %d spans, want %d", name, len(got), len(want))
			}
		}
	})
}
