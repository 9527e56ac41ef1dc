package delivery

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/delivery/limit"
	"quorumta/delivery/suspension"
	"quorumta/internal/system/encryption"
	"quorumta/mail"
	"quorumta/queue"
)

// delayedMail is a node on which one traced message is made to wait.
type delayedMail struct {
	*testNode
	hop *remote
	key *removableKey
	id  mail.MessageID
	// undo, unless nil, ends the wait.
	undo func()
}

// send submits the traced message, to be released after the given time.
func (x *delayedMail) send(after time.Duration) {
	x.id = x.submit(func(s *queue.Submission) {
		sampled(s)
		if after > 0 {
			s.Release = time.Now().Add(after)
		}
	}, "ann@a.example")
}

// sendSecond submits the traced message behind another one.
func (x *delayedMail) sendSecond() {
	x.submit(nil, "private@a.example")
	time.Sleep(100 * time.Millisecond)
	x.send(0)
}

func (x *delayedMail) sendLimited(rule limit.Rule) {
	x.rules(func(r *Rules) { r.Sites = func(limit.Destination) (site, address *limit.Rule) { return &rule, nil } })
	x.sendSecond()
}

func (x *delayedMail) sendSuspended(subject suspension.Subject, name string) {
	x.suspend(subject, name)
	x.send(0)
	x.undo = func() { x.resume(subject, name) }
}

func (x *delayedMail) operate(action queue.Action) {
	if err := x.Operate(x.t.Context(), action, x.id, "op", "for review"); err != nil {
		x.t.Fatal(err)
	}
}

// tracedDelays lists ways to delay mail, with the reason and a text that its trace must then have.
var tracedDelays = []struct {
	reason, text string
	delay        func(*delayedMail)
}{
	{"outage", "refused", func(x *delayedMail) { x.hop.refuse = true; x.sendSecond() }},
	{"outage", "Closing", func(x *delayedMail) {
		x.hop.reply = always("EHLO", "421 4.3.2 Closing, ask private@a.example")
		x.sendSecond()
	}},
	{"retry", "refused", func(x *delayedMail) { x.hop.refuse = true; x.send(0) }},
	{"retry", "452 4.2.2", func(x *delayedMail) {
		x.hop.reply = always("RCPT", "452 4.2.2 <private@a.example>: Mailbox full")
		x.send(0)
	}},
	{"retry", "Relay access denied", func(x *delayedMail) { x.hop.reply = always("RCPT", relayDenied); x.send(0) }},
	{"rate_limit", "gentle", func(x *delayedMail) { x.sendLimited(limit.Rule{Name: "gentle", MessagesPerMinute: 6}) }},
	{"connection_limit", "ahead", func(x *delayedMail) {
		x.hop.reply = func(string) string { time.Sleep(time.Second); return "" }
		x.sendLimited(limit.Rule{Connections: 1})
	}},
	{"suspended", "by op: test", func(x *delayedMail) { x.sendSuspended(suspension.OfDomain, "a.example") }},
	{"suspended", "by op: test", func(x *delayedMail) { x.sendSuspended(suspension.OfSite, "smarthost.example") }},
	{"scheduled", "", func(x *delayedMail) { x.send(10 * time.Second) }},
	{"held", "for review", func(x *delayedMail) {
		x.send(time.Second)
		x.operate(queue.ActionHold)
		x.undo = func() { x.operate(queue.ActionRelease) }
	}},
	{"missing_key", "encryption key", func(x *delayedMail) {
		x.send(time.Second)
		x.key.missing.Store(true)
		x.undo = func() { x.key.missing.Store(false) }
	}},
}

func TestTraceGivesTheReasonThatTheQueueHasListed(t *testing.T) {
	ring, err := encryption.ParseRing([]byte(encryption.Generate()))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range tracedDelays {
		t.Run(c.reason, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				spans := tracetest.NewSpanRecorder()
				x := &delayedMail{key: &removableKey{ring: ring}}
				x.testNode = openQueue(t, queue.Options{Keys: x.key}, func(o *Options) {
					o.Tracer = sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("delivery")
					o.Retry = every(t, 20*time.Second, time.Hour)
				})
				x.hop = x.smarthost()
				time.Sleep(5 * time.Second)
				c.delay(x)
				time.Sleep(3 * time.Second)
				listed, _ := x.delivery.Explain(x.id)
				x.hop.change(func(r *remote) { r.refuse, r.reply = false, nil })
				if x.undo != nil {
					x.undo()
				}
				x.waitEmpty()
				x.stop()
				got := longestWait(spans)
				text := got["quorumta.wait.detail"] + got["quorumta.wait.error"]
				if len(listed) != 1 || got["quorumta.wait.for"] != listed[0].For || got["quorumta.wait.reason"] != c.reason {
					t.Errorf("the queue has listed %+v, but the trace has %v", listed, got)
				}
				if got["server.address"] != "smarthost.example" || !strings.Contains(text, c.text) || strings.Contains(text, "private") {
					t.Errorf("want the destination, %q and no address: %v", c.text, got)
				}
			})
		})
	}
}

func TestTraceExplainsTheWaitAtAHelper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spans := tracetest.NewSpanRecorder()
		c := openReplicas(t, func(o *Options) {
			o.Tracer = sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("delivery")
		})
		c.useSmarthost()
		c.leader.remote("hop.example").refuse = true
		c.first.remote("hop.example").reply = func(string) string { time.Sleep(200 * time.Millisecond); return "" }
		for range 100 {
			c.leader.submit(sampled, "ann@a.example")
		}
		c.drained(2 * time.Minute)
		isDelegated := func(s sdk.ReadOnlySpan) bool {
			return slices.Contains(s.Attributes(), attribute.String("quorumta.wait.reason", "delegated"))
		}
		if !slices.ContainsFunc(spans.Ended(), isDelegated) {
			t.Errorf("no wait has the reason delegated; the longest has %v", longestWait(spans))
		}
	})
}

// longestWait returns the attributes of the longest wait in the trace of the function sampled.
func longestWait(spans *tracetest.SpanRecorder) (attributes map[string]string) {
	var longest time.Duration
	for _, s := range spans.Ended() {
		took := s.EndTime().Sub(s.StartTime())
		if s.SpanContext().TraceID() != [16]byte{1} || !strings.HasSuffix(s.Name(), ".wait") || took < longest {
			continue
		}
		longest = took
		attributes = map[string]string{}
		for _, a := range s.Attributes() {
			attributes[string(a.Key)] = a.Value.AsString()
		}
	}
	return attributes
}
