package queue_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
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
			u, err := leader.queue.Begin(ctx, nil, nil, func(mail.MessageID) []byte { return nil })
			if err != nil {
				t.Fatal(err)
			}
			if _, err := u.Write(make([]byte, 1<<20)); err != nil { // the parts create no spans
				t.Fatal(err)
			}
			if _, err := u.Commit(intake.Submission{Envelope: mail.Envelope{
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

// inTracedWorld runs f in a cluster with one shard, whose nodes all record their spans.
func inTracedWorld(t *testing.T, f func(t *testing.T, w *world, spans *tracetest.SpanRecorder)) {
	spans := tracetest.NewSpanRecorder()
	w := &world{names: []string{"n1", "n2", "n3"}, shards: 1, wait: 2 * time.Second, tracer: func(name string) trace.Tracer {
		return sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer(name)
	}}
	w.run(t, func(t *testing.T, w *world) {
		time.Sleep(10 * time.Second) // until all nodes know each other's version
		f(t, w, spans)
	})
}

// spansNamed returns the ended spans with the given name.
func spansNamed(spans *tracetest.SpanRecorder, name string) []sdk.ReadOnlySpan {
	return slices.DeleteFunc(spans.Ended(), func(s sdk.ReadOnlySpan) bool { return s.Name() != name })
}

// follower returns a node other than the leader.
func (w *world) follower(leader *member) *member {
	return w.nodes[slices.DeleteFunc(w.running(), func(name string) bool { return name == leader.name })[0]]
}

func TestForwardedCommitIsInTheTrace(t *testing.T) {
	inTracedWorld(t, func(t *testing.T, w *world, spans *tracetest.SpanRecorder) {
		_, leader := w.awaitLeader(1)
		w.submit(w.follower(leader), 1)
		time.Sleep(time.Second) // for the last follower
		commits, forwards, appends := spansNamed(spans, "raft.commit"), spansNamed(spans, "raft.forward"), spansNamed(spans, "raft.append")
		if len(commits) != 1 || len(forwards) != 1 || len(appends) != 2 {
			t.Fatalf("%d commits, %d forwards, %d appends; want 1, 1, 2", len(commits), len(forwards), len(appends))
		}
		if f := forwards[0]; f.InstrumentationScope().Name != leader.name || f.Parent().SpanID() != commits[0].SpanContext().SpanID() ||
			appends[0].Parent().SpanID() != f.SpanContext().SpanID() {
			t.Errorf("raft.forward = %+v, want a span of %s between the commit and the appends", f, leader.name)
		}
	})
}

func TestFailedCommitIsAnError(t *testing.T) {
	inTracedWorld(t, func(t *testing.T, w *world, spans *tracetest.SpanRecorder) {
		_, leader := w.awaitLeader(1)
		w.kill(w.follower(leader).name)
		w.kill(w.follower(leader).name)
		if _, err := w.trySubmit(leader, 10); err == nil {
			t.Fatal("a message was accepted without quorum")
		}
		for _, name := range []string{"raft.commit", "queue.submit"} {
			if got := spansNamed(spans, name); len(got) == 0 || got[0].Status().Code != codes.Error {
				t.Errorf("%s = %+v, want a span with the status Error", name, got)
			}
		}
	})
}

// The new leader reports the attempt that the dead one could not, with the message's tracestate.
func TestTakeoverIsInTheTrace(t *testing.T) {
	inTracedWorld(t, func(t *testing.T, w *world, spans *tracetest.SpanRecorder) {
		o, leader := w.awaitLeader(1)
		state, _ := trace.ParseTraceState("a=1%26&2,b=3")
		accepting := trace.NewSpanContext(trace.SpanContextConfig{
			TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled, TraceState: state, Remote: true,
		})
		u, err := leader.queue.Begin(trace.ContextWithSpanContext(t.Context(), accepting), nil, nil, func(mail.MessageID) []byte { return []byte("x") })
		if err != nil {
			t.Fatal(err)
		}
		id, err := u.Commit(intake.Submission{
			Envelope: mail.Envelope{Recipients: []mail.Recipient{{Address: mail.Address{Local: "c", Domain: "d.example"}}}},
			Trace:    event.Trace{TraceID: accepting.TraceID(), SpanID: accepting.SpanID(), Flags: 1}, Inputs: "size=1",
		})
		if err == nil {
			_, err = o.Claim(t.Context(), id, []uint32{0})
		}
		if err != nil {
			t.Fatal(err)
		}
		m, _ := o.Message(id)
		if _, inherited := o.FailoverTime(m); inherited {
			t.Error("the accepting leader reports a takeover")
		}
		w.kill(leader.name)
		w.within(30*time.Second, "the takeover has a span", func() bool { return len(spansNamed(spans, "queue.takeover")) > 0 })
		s := spansNamed(spans, "queue.takeover")[0]
		if !s.Parent().Equal(accepting) || s.Status().Code != codes.Error || !slices.Contains(s.Attributes(), attribute.Bool("quorumta.in_doubt", true)) {
			t.Errorf("parent %+v, status %v, attributes %v; want an in-doubt error under %+v", s.Parent(), s.Status(), s.Attributes(), accepting)
		}
		successor, _ := w.awaitLeader(1, leader.name)
		if _, inherited := successor.FailoverTime(m); !inherited {
			t.Error("the new leader reports no takeover")
		}
	})
}
