package delivery

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/delivery/route"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

func TestDelivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a, b := h.remote("a.example"), h.remote("b.example")
		id := h.submit(nil, "1@a.example", "2@b.example", "3@a.example")
		h.waitEmpty()
		got := a.got()
		if len(got) != 1 || len(got[0].to) != 2 || len(b.got()) != 1 {
			t.Fatalf("a.example received %+v and b.example %+v, want one message each, with 2 recipients at a.example", got, b.got())
		}
		if want := "Received: id " + string(id) + "\r\nSubject: test\r\n\r\n.dot\r\n"; got[0].content != want {
			t.Errorf("content = %q, want %q", got[0].content, want)
		}
		story := h.history(id)
		for _, word := range []string{"claimed[0 2]", "claimed[1]", "delivered[0 2]", "delivered[1]"} {
			if !strings.Contains(story, word) {
				t.Errorf("history %s lacks %s", story, word)
			}
		}
	})
}

func TestConnectionsCarryManyMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a := h.remote("a.example")
		for i := range 200 {
			h.submit(nil, fmt.Sprint(i, "@a.example"))
		}
		h.waitEmpty()
		if n := len(a.got()); n != 200 || a.connections > 40 {
			t.Errorf("delivered %d messages over %d connections, want 200 over at most 40", n, a.connections)
		}
	})
}

func TestRecipientsHaveTheirOwnReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a, sender := h.remote("a.example"), h.remote("sender.example")
		a.reply = always("RCPT TO:<never", "550 5.1.1 who?")
		id := h.submit(nil, "ok@a.example", "never@a.example")
		h.waitEmpty()
		if story := h.history(id); !strings.Contains(story, "delivered[0] failed[1] 550") {
			t.Errorf("history = %q, want recipient 0 delivered and 1 failed with 550", story)
		}
		reports := sender.got()
		if len(reports) != 1 || !strings.HasPrefix(reports[0].from, "MAIL FROM:<>") {
			t.Fatalf("the sender received %+v, want one DSN with a null sender", reports)
		}
		if c := reports[0].content; !strings.Contains(c, "never@a.example") || strings.Contains(c, "rfc822; ok@a.example") {
			t.Errorf("want a DSN for only never@a.example, got: %s", c)
		}
	})
}

func TestDeferred(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, reply := range map[string]func(string) string{
		"MAIL": once("MAIL", "451 4.3.0 later"),
		"DATA": once("DATA", "451 4.3.0 later"),
		"dot":  once(".", "452 4.3.1 later"),
		"421":  once("DATA", "421 4.3.2 bye"),
		"gone": once("DATA", "close"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				h.remote("a.example").reply = reply
				id := h.submit(nil, "1@a.example")
				h.waitEmpty()
				if story := h.history(id); strings.Count(story, "deferred[0]") != 1 || !strings.HasSuffix(story, "delivered[0]") {
					t.Errorf("history = %q, want one deferral and then delivery", story)
				}
			})
		})
	}
}

// A backlog for destinations that refuse connections or hang does not delay other mail, and is delivered when
// they recover.
func TestFailingDestinationsDoNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Sites.SMTP.Timeouts.Greeting = 300 * time.Millisecond })
		dead, unresponsive, alive := h.remote("dead.example"), h.remote("silent.example"), h.remote("alive.example")
		dead.refuse, unresponsive.silent = true, true
		for i := range 150 {
			h.submit(nil, fmt.Sprint(i, "@dead.example"))
			h.submit(nil, fmt.Sprint(i, "@silent.example"))
		}
		start := time.Now()
		h.submit(nil, "1@alive.example")
		h.waitFor("the healthy site has its mail", func() bool { return len(alive.got()) == 1 })
		if elapsed := time.Since(start); elapsed > time.Second {
			t.Errorf("delivery to the healthy destination took %v, want at most 1s", elapsed)
		}
		dead.change(func(r *remote) { r.refuse = false })
		unresponsive.change(func(r *remote) { r.silent = false })
		h.waitEmpty()
		if len(dead.got()) != 150 || len(unresponsive.got()) != 150 {
			t.Errorf("the recovered destinations received %d and %d messages, want 150 each", len(dead.got()), len(unresponsive.got()))
		}
	})
}

// Mail for a destination that is down gets a delay warning and finally expires, although it is never claimed.
func TestWaitingMailExpires(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) {
			o.Retry = every(t, 15*time.Minute, 2*time.Hour)
			o.Warnings = []time.Duration{time.Hour}
		})
		dead, sender := h.remote("dead.example"), h.remote("sender.example")
		dead.refuse = true
		var ids []mail.MessageID
		for i := range 30 {
			ids = append(ids, h.submit(nil, fmt.Sprint(i, "@dead.example")))
		}
		start := time.Now()
		h.waitEmpty()
		if elapsed := time.Since(start); elapsed < 2*time.Hour || elapsed > 4*time.Hour {
			t.Errorf("the queue emptied after %v, want 2 to 4 hours", elapsed)
		}
		for _, id := range ids {
			if story := h.history(id); strings.Count(story, "warned") != 1 || !strings.HasSuffix(story, "expired[0] 0") || strings.Contains(story, "claimed") {
				t.Errorf("history = %q, want one warning, no claim, and expiry", story)
			}
		}
		if n := len(sender.got()); n != 60 {
			t.Errorf("the sender received %d DSNs, want 60", n)
		}
	})
}

// A held message is not sent even if it is already in a per-destination queue. It is sent once released.
func TestHeldWhileWaiting(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a := h.remote("a.example")
		a.refuse = true
		var ids []mail.MessageID
		for i := range 10 {
			ids = append(ids, h.submit(nil, fmt.Sprint(i, "@a.example")))
		}
		h.waitFor("the site is suspended", func() bool { return h.delivery.activeQueue.Load().Suspended == 1 })
		for _, id := range ids {
			if err := h.ApplyAction(t.Context(), queue.ActionHold, id, "operator", "test"); err != nil {
				t.Fatal(err)
			}
		}
		a.change(func(r *remote) { r.refuse = false })
		time.Sleep(2 * time.Hour)
		if len(a.got()) != 0 {
			t.Fatalf("%d held messages were sent, want 0", len(a.got()))
		}
		for _, id := range ids {
			if err := h.ApplyAction(t.Context(), queue.ActionRelease, id, "operator", "test"); err != nil {
				t.Fatal(err)
			}
		}
		h.waitEmpty()
		if len(a.got()) != 10 {
			t.Errorf("%d messages were sent after the release, want 10", len(a.got()))
		}
	})
}

// A destination that allows only two connections receives all mail without any message using up a retry step.
func TestTooManyConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a := h.remote("a.example")
		a.maxConns = 2
		var ids []mail.MessageID
		for i := range 60 {
			ids = append(ids, h.submit(nil, fmt.Sprint(i, "@a.example")))
		}
		h.waitEmpty()
		deferrals := 0
		for _, id := range ids {
			deferrals += strings.Count(h.history(id), "deferred")
		}
		if len(a.got()) != 60 || deferrals > 0 {
			t.Errorf("delivered %d messages with %d deferrals, want 60 and 0", len(a.got()), deferrals)
		}
	})
}

// Recipients beyond the server's limit follow in another transaction without using up a retry step.
func TestTooManyRecipients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a := h.remote("a.example")
		a.reply = func(line string) string {
			if strings.HasPrefix(line, "RCPT") {
				a.mu.Lock()
				defer a.mu.Unlock()
				if len(a.received) == 0 && !strings.Contains(line, "<0@") {
					return "452 4.5.3 too many"
				}
			}
			return ""
		}
		id := h.submit(nil, "0@a.example", "1@a.example", "2@a.example")
		h.waitEmpty()
		if story := h.history(id); !strings.Contains(story, "returned[1 2]") || strings.Contains(story, "deferred") {
			t.Errorf("history = %q, want returned[1 2] and no deferral", story)
		}
	})
}

// Transactions respect the server's RCPTMAX limit.
func TestRecipientLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a := h.remote("a.example")
		a.ehlo = []string{"PIPELINING", "LIMITS MAILMAX=100 RCPTMAX=2"}
		start := time.Now()
		h.submit(nil, "1@a.example", "2@a.example", "3@a.example", "4@a.example", "5@a.example")
		h.waitEmpty()
		if len(a.got()) != 3 || time.Since(start) > 3*time.Second {
			t.Errorf("%d transactions in %v, want 3 within 3s", len(a.got()), time.Since(start))
		}
	})
}

// If the end of DATA gets no reply, every recipient that may receive a duplicate is recorded as in doubt.
func TestInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a := h.remote("a.example")
		a.reply = once(".", "close")
		id := h.submit(nil, "1@a.example", "2@a.example")
		h.waitEmpty()
		if story := h.history(id); !strings.Contains(story, "indoubt[0 1] deferred[0 1] 0") {
			t.Errorf("history = %q, want both recipients in doubt and deferred", story)
		}
		if len(a.got()) != 2 {
			t.Errorf("the server received %d copies, want 2", len(a.got()))
		}
	})
}

func TestExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Retry = every(t, time.Second, 3*time.Second) })
		h.remote("a.example").reply = always("RCPT", "450 4.2.1 later")
		sender := h.remote("sender.example")
		id := h.submit(nil, "1@a.example")
		h.waitEmpty()
		if story := h.history(id); !strings.Contains(story, "expired[0] 450") {
			t.Errorf("history = %q, want expired[0] 450", story)
		}
		if len(sender.got()) != 1 {
			t.Errorf("the sender received %d DSNs, want 1", len(sender.got()))
		}
	})
}

// An undeliverable DSN causes no further DSN.
func TestFailedDSNCausesNoDSN(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("sender.example").reply = always("RCPT", "550 5.1.1 gone")
		h.remote("a.example").reply = always("RCPT", "550 5.1.1 gone")
		h.submit(nil, "1@a.example")
		h.waitEmpty()
	})
}

func TestNoSuchDomain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		sender := h.remote("sender.example")
		id := h.submit(nil, "1@nowhere.example")
		h.waitEmpty()
		if story := h.history(id); !strings.Contains(story, "failed[0]") || strings.Contains(story, "claimed") {
			t.Errorf("history = %q, want failed[0] without a claim", story)
		}
		if len(sender.got()) != 1 {
			t.Errorf("the sender received %d DSNs, want 1", len(sender.got()))
		}
	})
}

func TestWarns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Warnings = []time.Duration{time.Millisecond} })
		sender := h.remote("sender.example")
		h.remote("a.example").reply = times(3, "RCPT", "450 4.2.1 later")
		id := h.submit(nil, "1@a.example")
		h.waitEmpty()
		if story := h.history(id); strings.Count(story, "warned[0]") != 1 || len(sender.got()) != 1 {
			t.Errorf("history = %s with %d warnings received, want exactly one warning", story, len(sender.got()))
		}
		if text := sender.got()[0].content; !strings.Contains(text, "\r\nWill-Retry-Until: ") {
			t.Errorf("the warning lacks Will-Retry-Until (RFC 3464, section 2.3.9):\n%s", text)
		}
	})
}

// We send the success DSN only if the next hop does not support DSN (RFC 3461, section 5.2.2).
func TestSuccessReport(t *testing.T) {
	for name, c := range map[string]struct {
		ehlo []string
		want int
	}{"without DSN": {nil, 1}, "with DSN": {[]string{"PIPELINING", "DSN"}, 0}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				sender := h.remote("sender.example")
				h.remote("a.example").ehlo = c.ehlo
				h.submit(func(s *intake.Submission) { s.Envelope.Recipients[0].Notify = mail.NotifySuccess }, "1@a.example")
				h.waitEmpty()
				if len(sender.got()) != c.want {
					t.Errorf("the sender received %d DSNs, want %d", len(sender.got()), c.want)
				}
			})
		})
	}
}

// When Drain times out, a delivery that has not sent the end of DATA is returned to the queue, and one that
// awaits the final reply is in doubt.
func TestDrain(t *testing.T) {
	for name, c := range map[string]struct{ at, want string }{
		"before the dot": {"DATA", "returned[0]"},
		"after the dot":  {".", "indoubt[0]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				a := h.remote("a.example")
				reached := make(chan struct{})
				a.reply = func(line string) string {
					if line == c.at {
						close(reached)
						return "wait"
					}
					return ""
				}
				id := h.submit(nil, "1@a.example")
				<-reached
				h.waitFor("it is claimed", func() bool { return strings.Contains(h.history(id), "claimed") })
				ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
				defer cancel()
				h.delivery.Drain(ctx)
				h.stop()
				if story := h.history(id); !strings.Contains(story, c.want) {
					t.Errorf("history = %q, want %s", story, c.want)
				}
			})
		})
	}
}

// A delivery attempt belongs to the trace of the transaction that accepted the message.
func TestTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spans := tracetest.NewSpanRecorder()
		provider := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
		h := open(t, func(o *Options) { o.Tracer = provider.Tracer("delivery") })
		h.remote("a.example")
		h.submit(func(s *intake.Submission) {
			s.Trace = event.Trace{TraceID: [16]byte{1}, SpanID: [8]byte{2}, Flags: 1}
		}, "1@a.example")
		h.waitEmpty()
		h.stop()
		names := map[string]bool{}
		for _, s := range spans.Ended() {
			if s.SpanContext().TraceID() != [16]byte{1} {
				t.Errorf("%s is in another trace", s.Name())
			}
			names[s.Name()] = true
		}
		for _, name := range []string{"delivery.attempt", "delivery.route", "connect", "smtp.data", "queue.claim", "queue.resolve"} {
			if !names[name] {
				t.Errorf("no span %s", name)
			}
		}
	})
}

// Only the hosts of a router with tracing enabled receive a traceparent header for the attempt's span, at the
// top of the message.
func TestTraceparent(t *testing.T) {
	for _, trusted := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			spans := tracetest.NewSpanRecorder()
			provider := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
			h := open(t, func(o *Options) {
				o.Tracer = provider.Tracer("delivery")
			})
			h.rules(func(r *Rules) {
				r.Router = table(t, h.testNet, route.Router{Name: "next", Hosts: [][]string{{"a.example"}}, PropagateTrace: trusted})
			})
			a := h.remote("a.example")
			h.submit(func(s *intake.Submission) {
				s.Trace = event.Trace{TraceID: [16]byte{1}, SpanID: [8]byte{2}, Flags: 1}
			}, "1@a.example")
			h.waitEmpty()
			h.stop()
			want := ""
			for _, s := range spans.Ended() {
				if c := s.SpanContext(); s.Name() == "delivery.attempt" && trusted {
					want = fmt.Sprintf("traceparent: 00-%s-%s-01\r\n", c.TraceID(), c.SpanID())
				}
			}
			if got := a.got()[0].content; !strings.HasPrefix(got, want+"Received: ") {
				t.Errorf("trusted %v: want %q before %q", trusted, want, got)
			}
		})
	}
}

// After SetRules, new mail follows the new rules and deliveries in progress continue.
func TestSetRulesKeepsDeliveriesInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		old, next := h.remote("old.example"), h.remote("next.example")
		queried, resp := make(chan struct{}), make(chan struct{})
		old.reply = func(line string) string {
			if line == "." {
				close(queried)
				<-resp
			}
			return ""
		}
		first := h.submit(nil, "1@old.example")
		<-queried
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "all", Hosts: [][]string{{"next.example"}}})
		})
		second := h.submit(nil, "2@old.example")
		h.waitFor("the second message goes the new way", func() bool { return len(next.got()) == 1 })
		close(resp)
		h.waitEmpty()
		if len(old.got()) != 1 || strings.Contains(h.history(first), "deferred") || !strings.HasSuffix(h.history(second), "delivered[0]") {
			t.Errorf("histories = %s; %s; want both delivered without deferral", h.history(first), h.history(second))
		}
	})
}

// While the store is unhealthy, no delivery starts or completes. Afterward each message is delivered once,
// without using up a retry step.
func TestDeliveryPausesWhileStoreIsUnhealthy(t *testing.T) {
	for name, sick := range map[string]time.Duration{"for a moment": 500 * time.Millisecond, "for long": time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var healthy atomic.Bool
				healthy.Store(true)
				h := open(t, func(o *Options) { o.MayDeliver = func(uint16, uint64) bool { return healthy.Load() } })
				a := h.remote("a.example")
				reached, goOn := make(chan struct{}), make(chan struct{})
				var once sync.Once
				a.reply = func(line string) string {
					if line == "DATA" {
						once.Do(func() { close(reached) })
						<-goOn
					}
					return ""
				}
				ids := []mail.MessageID{h.submit(nil, "0@a.example")}
				<-reached
				healthy.Store(false)
				for i := range 20 {
					ids = append(ids, h.submit(nil, fmt.Sprint(i+1, "@a.example")))
				}
				close(goOn)
				time.Sleep(sick)
				if n := len(a.got()); n != 0 {
					t.Errorf("%d messages were delivered while the store was unhealthy, want 0", n)
				}
				healthy.Store(true)
				start := time.Now()
				h.waitFor("all is delivered", func() bool { return len(a.got()) == len(ids) })
				if elapsed := time.Since(start); elapsed > 3*time.Second {
					t.Errorf("delivery after recovery took %v, want at most 3s", elapsed)
				}
				h.waitEmpty()
				for _, id := range ids {
					if story := h.history(id); strings.Contains(story, "deferred") || strings.Count(story, "delivered") != 1 {
						t.Errorf("history = %q, want one delivery and no deferral", story)
					}
				}
			})
		})
	}
}

// Mail that does not fit in the active queue is loaded as soon as there is capacity, not at the next periodic
// sweep.
func TestBacklogRefillsActiveQueuePromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Limits.Jobs = 80 })
		a := h.remote("a.example")
		a.refuse = true
		for i := range 300 {
			h.submit(nil, fmt.Sprint(i, "@a.example"))
		}
		time.Sleep(time.Minute) // virtual time; the destination backs off and most mail is outside the active queue
		a.change(func(r *remote) { r.refuse = false })
		for len(a.got()) == 0 {
			time.Sleep(time.Millisecond)
		}
		start := time.Now()
		for len(a.got()) < 280 { // the few that were deferred wait for their retry time
			time.Sleep(time.Millisecond)
		}
		if elapsed := time.Since(start); elapsed > 4*time.Second {
			t.Errorf("the backlog took %v after the destination recovered, want at most 4s", elapsed)
		}
		h.waitEmpty()
	})
}
