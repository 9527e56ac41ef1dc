package delivery

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/delivery/explain"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/suspension"
	"quorumta/dns"
	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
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
	x.id = x.submit(func(s *intake.Submission) {
		sampled(s)
		if after > 0 {
			s.ReleaseAt = time.Now().Add(after)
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
	x.rules(func(r *Rules) {
		r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) { return &rule, nil }
	})
	x.sendSecond()
}

func (x *delayedMail) sendSuspended(subject suspension.Subject, name string) {
	x.suspend(subject, name)
	x.send(0)
	x.undo = func() { x.resume(subject, name) }
}

func (x *delayedMail) operate(action queue.Action) {
	if err := x.ApplyAction(x.t.Context(), action, x.id, "op", "for review"); err != nil {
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
	{"suspended", "by op: test", func(x *delayedMail) { x.sendSuspended(suspension.SubjectDomain, "a.example") }},
	{"suspended", "by op: test", func(x *delayedMail) { x.sendSuspended(suspension.SubjectSite, "smarthost.example") }},
	{"scheduled", "", func(x *delayedMail) { x.send(10 * time.Second) }},
	{"held", "for review", func(x *delayedMail) {
		x.send(time.Second)
		x.operate(queue.ActionHold)
		x.undo = func() { x.operate(queue.ActionRelease) }
	}},
	{"held", "rule review", func(x *delayedMail) {
		x.id = x.submit(func(s *intake.Submission) {
			sampled(s)
			s.PolicyActions = []event.PolicyAction{{Recipients: []uint32{0}, Rule: "review", Hold: true}}
		}, "ann@a.example")
		x.undo = func() { x.operate(queue.ActionRelease) }
	}},
	{"missing_key", "encryption key", func(x *delayedMail) {
		x.send(time.Second)
		x.key.missing.Store(true)
		x.undo = func() { x.key.missing.Store(false) }
	}},
}

func TestTraceGivesTheReasonThatTheQueueHasListed(t *testing.T) {
	ring, err := encryption.ParseRing([]byte(encryption.GenerateKey()))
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

// slowMX is a resolver that takes 10 seconds for the MX records of slow.example.
type slowMX struct{ *testNet }

func (r slowMX) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	if domain == "slow.example" {
		time.Sleep(10 * time.Second)
	}
	return r.testNet.LookupMX(ctx, domain)
}

// Work in progress has a span of its own. A wait for the node's capacity has the reason that the queue has listed.
func TestTraceExplainsDelaysOfABusyNode(t *testing.T) {
	for name, c := range map[string]struct {
		limits       Limits
		ahead        []string
		to           string
		listed, span string
	}{
		"slow reply":      {Limits{}, nil, "ann@a.example", explain.ForReply, "smtp.dot"},
		"slow DNS":        {Limits{}, nil, "ann@slow.example", explain.ForRouting, "delivery.route"},
		"no routing slot": {Limits{ConcurrentRoutings: 1}, []string{"bob@slow.example"}, "ann@b.example", explain.ForSweep, "queue.wait"},
		"full window":     {Limits{Jobs: 4}, slices.Repeat([]string{"bob@a.example"}, 8), "ann@a.example", explain.ForSweep, "queue.wait"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, spans := openTraced(t, func(o *Options) { o.Limits = c.limits })
				routers, err := route.New(route.Options{
					Hostname: "us.example", Resolver: slowMX{h.testNet}, Routers: []route.Router{{Name: "internet", MX: true}},
				})
				if err != nil {
					t.Fatal(err)
				}
				h.rules(func(r *Rules) { r.Router = routers })
				h.remote("slow.example")
				h.remote("b.example")
				h.remote("a.example").reply = func(line string) string {
					if line == "." {
						time.Sleep(10 * time.Second)
					}
					return ""
				}
				for _, to := range c.ahead {
					h.submit(nil, to)
					time.Sleep(100 * time.Millisecond)
				}
				id := h.submit(sampled, c.to)
				time.Sleep(3 * time.Second)
				if listed, _ := h.delivery.Explain(id); len(listed) != 1 || listed[0].For != c.listed {
					t.Errorf("the queue has listed %+v, want %s", listed, c.listed)
				}
				h.waitEmpty()
				h.stop()
				if steps := slowSteps(spans); !slices.Contains(steps, c.span) {
					t.Errorf("the slow steps are %v, want %s", steps, c.span)
				}
				if got := longestWait(spans); c.span == "queue.wait" && got["quorumta.wait.for"] != c.listed {
					t.Errorf("the trace has %v, want a wait for %s", got, c.listed)
				}
			})
		})
	}
}

func TestTraceExplainsASuspensionOfMailInTheActiveQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, spans := openTraced(t, nil)
		x := &delayedMail{testNode: h}
		x.hop = x.smarthost()
		x.sendLimited(limit.Rule{Name: "gentle", MessagesPerMinute: 1})
		time.Sleep(time.Second)
		x.suspend(suspension.SubjectSite, "smarthost.example")
		time.Sleep(90 * time.Second)
		x.stop()
		if got := longestWait(spans); got["quorumta.wait.reason"] != "suspended" {
			t.Errorf("the trace has %v, want a suspension", got)
		}
	})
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
