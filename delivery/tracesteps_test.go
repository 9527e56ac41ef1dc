package delivery

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/route"
	"quorumta/dns"
	"quorumta/policy"
	"quorumta/policy/lookup"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// openTraced starts a testNode that records its spans.
func openTraced(t *testing.T, change func(*Options)) (*testNode, *tracetest.SpanRecorder) {
	spans := tracetest.NewSpanRecorder()
	h := open(t, func(o *Options) {
		o.Tracer = sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("delivery")
		if change != nil {
			change(o)
		}
	})
	time.Sleep(5 * time.Second) // a new leader holds back messages whose clients still await a reply
	return h, spans
}

// sampled makes a submission part of the sampled trace with the ID 1.
func sampled(s *intake.Submission) {
	s.Trace = event.Trace{TraceID: [16]byte{1}, SpanID: [8]byte{2}, Flags: 1}
}

// slowSteps returns the names of the spans that took at least a second and have no such child.
func slowSteps(spans *tracetest.SpanRecorder) (names []string) {
	slow := slices.DeleteFunc(spans.Ended(), func(s sdk.ReadOnlySpan) bool { return s.EndTime().Sub(s.StartTime()) < time.Second })
	for _, s := range slow {
		if !slices.ContainsFunc(slow, func(c sdk.ReadOnlySpan) bool { return c.Parent().SpanID() == s.SpanContext().SpanID() }) {
			names = append(names, s.Name())
		}
	}
	return names
}

func TestSlowReplyIsAttributedToItsCommand(t *testing.T) {
	for command, want := range map[string]string{
		"": "smtp.greeting", "EHLO": "smtp.hello", "MAIL": "smtp.mail", "RCPT": "smtp.rcpt", "DATA": "smtp.data_command", ".": "smtp.dot",
	} {
		synctest.Test(t, func(t *testing.T) {
			h, spans := openTraced(t, nil)
			h.remote("a.example").reply = func(line string) string {
				if verb, _, _ := strings.Cut(line, " "); verb == command {
					time.Sleep(2 * time.Second)
				}
				return ""
			}
			h.submit(sampled, "1@a.example")
			h.waitEmpty()
			h.stop()
			if got := slowSteps(spans); !slices.Equal(got, []string{want}) {
				t.Errorf("a slow reply to %q is attributed to %q, want %s", command, got, want)
			}
		})
	}
}

func TestTimeInTheQueueIsTraced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, spans := openTraced(t, func(o *Options) { o.Rules.Retry = every(t, time.Minute, time.Hour) })
		h.remote("a.example").reply = times(1, "RCPT", "451 4.2.0 busy")
		h.submit(sampled, "1@a.example")
		h.waitEmpty()
		h.stop()
		if got := slowSteps(spans); !slices.Equal(got, []string{"queue.wait"}) {
			t.Errorf("the retry interval is attributed to %q, want queue.wait", got)
		}
	})
}

// slowDirectory is a lookup source, and a table on top of one, that takes two seconds for each query.
type slowDirectory struct{ *lookup.Table }

func (slowDirectory) Lookup(context.Context, string) ([]string, error) {
	time.Sleep(2 * time.Second)
	return []string{"yes"}, nil
}

func (slowDirectory) Close() error   { return nil }
func (slowDirectory) MayBlock() bool { return true }
func (d slowDirectory) Get(ctx context.Context, key string) (string, bool, error) {
	return d.Find(ctx, key)
}

func (d slowDirectory) Find(ctx context.Context, key string) (string, bool, error) {
	values, _, err := d.Table.Find(ctx, key)
	return strings.Join(values, ","), len(values) > 0, err
}

func TestLookupOfARouterIsTraced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, err := policy.New(policy.Names{Lookups: []string{"staff"}})
		if err != nil {
			t.Fatal(err)
		}
		env.Bind(nil, nil, map[string]policy.Table{"staff": slowDirectory{lookup.NewTable(lookup.Options{Name: "staff", Source: slowDirectory{}})}})
		condition, err := env.Condition(`rcpt.local in lookups.staff`)
		if err != nil {
			t.Fatal(err)
		}
		h, spans := openTraced(t, nil)
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, route.Router{Name: "staff", If: condition, MX: true}) })
		h.remote("a.example")
		h.submit(sampled, "1@a.example")
		h.waitEmpty()
		h.stop()
		if got := slowSteps(spans); !slices.Equal(got, []string{"lookup"}) {
			t.Errorf("a slow directory is attributed to %q, want lookup", got)
		}
	})
}

// countingResolver counts MX queries, and fails them if err is set.
type countingResolver struct {
	*testNet
	queries atomic.Int64
	err     error
}

func (r *countingResolver) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	if r.queries.Add(1); r.err != nil {
		return nil, dns.Origin{}, r.err
	}
	return r.testNet.LookupMX(ctx, domain)
}

// resolveWith makes the node route by MX with a countingResolver.
func (h *testNode) resolveWith(err error) *countingResolver {
	resolver := &countingResolver{testNet: h.testNet, err: err}
	routers, err := route.New(route.Options{Hostname: "us.example", Resolver: resolver, Routers: []route.Router{{Name: "internet", MX: true}}})
	if err != nil {
		h.t.Fatal(err)
	}
	h.rules(func(r *Rules) { r.Router = routers })
	return resolver
}

func TestSampledMailIsRoutedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := openTraced(t, nil)
		resolver := h.resolveWith(nil)
		h.remote("a.example")
		h.submit(sampled, "1@a.example")
		h.waitEmpty()
		if n := resolver.queries.Load(); n != 1 {
			t.Errorf("%d MX queries, want 1", n)
		}
	})
}

// deferralLog records the trace of each "deferred" line.
type deferralLog struct {
	slog.Handler
	mu     sync.Mutex
	traces []trace.TraceID
}

func (*deferralLog) Enabled(context.Context, slog.Level) bool { return true }
func (l *deferralLog) Handle(ctx context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.Message == "deferred" {
		l.traces = append(l.traces, trace.SpanContextFromContext(ctx).TraceID())
	}
	return nil
}

// The first failure is in the message's trace. A retry after 15 minutes has its own, which links to it.
func TestRoutingFailureIsAnErrorInTheTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &deferralLog{Handler: slog.DiscardHandler}
		h, spans := openTraced(t, func(o *Options) { o.Log = slog.New(log) })
		h.resolveWith(errors.Join(dns.ErrTemporary, errors.New("SERVFAIL")))
		h.submit(sampled, "1@a.example")
		time.Sleep(20 * time.Minute)
		h.stop()
		var traces []trace.TraceID
		for _, s := range spans.Ended() {
			if s.Name() != "delivery.route" {
				continue
			}
			traces = append(traces, s.SpanContext().TraceID())
			if linked := len(s.Links()) == 1 && s.Links()[0].SpanContext.TraceID() == [16]byte{1}; s.Status().Code != codes.Error ||
				linked != (len(traces) > 1) {
				t.Errorf("routing %d has the status %v and the links %v; want an error, and a link for a retry", len(traces), s.Status(), s.Links())
			}
		}
		if len(traces) != 2 || traces[0] != [16]byte{1} || !slices.Equal(log.traces, traces) {
			t.Errorf("routed in the traces %v and logged in %v; want the message's and a new one in both", traces, log.traces)
		}
	})
}

func TestProbesCreateNoTraces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, spans := openTraced(t, func(o *Options) { o.Limits.MaxJobWait = time.Minute })
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "next", Hosts: [][]string{{"a.example"}}})
		})
		host := h.remote("a.example")
		host.refuse = true
		h.submit(sampled, "1@a.example")
		time.Sleep(5 * time.Minute)
		h.submit(sampled, "2@a.example") // deferred without an attempt
		time.Sleep(time.Minute)
		h.stop()
		untried := false
		for _, s := range spans.Ended() {
			untried = untried || s.Name() == "delivery.outcome" && s.Status().Code == codes.Error
			if s.SpanContext().TraceID() != [16]byte{1} {
				t.Fatalf("%s is in a trace of its own", s.Name())
			}
		}
		if host.refused < 10 || !untried {
			t.Errorf("%d connections, error span for the untried message: %t; want many probes and true", host.refused, untried)
		}
	})
}

func TestUnsampledMailCreatesNoSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, spans := openTraced(t, nil)
		h.remote("a.example")
		h.submit(func(s *intake.Submission) { sampled(s); s.Trace.Flags = 0 }, "1@a.example", "2@nowhere.example")
		h.waitEmpty()
		if n := len(spans.Started()); n > 0 {
			t.Errorf("%d spans, the first %s; want none", n, spans.Started()[0].Name())
		}
	})
}
