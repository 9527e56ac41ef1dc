package delivery

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"quorumta/delivery/route"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// inReplicas runs f with a new cluster in virtual time.
func inReplicas(t *testing.T, f func(*testing.T, *replicas)) {
	synctest.Test(t, func(t *testing.T) { f(t, openReplicas(t, nil)) })
}

// expectReceived checks how many messages a host has received from each node.
func expectReceived(t *testing.T, c *replicas, host string, want [3]int) {
	t.Helper()
	if got := c.received(host); got != want {
		t.Errorf("%s received %v messages from the leader and its helpers, want %v", host, got, want)
	}
}

// connectionsTo returns how often a node has tried to connect to a host.
func connectionsTo(h *testNode, host string) (n int) {
	h.remote(host).change(func(r *remote) { n = r.connections + r.refused })
	return n
}

func TestHelperDeliversWhatFailsOnTheLeader(t *testing.T) {
	replying := func(prefix, reply string) func(*testing.T, *testNode) {
		return func(_ *testing.T, h *testNode) { h.remote("hop.example").reply = always(prefix, reply) }
	}
	for name, breakNode := range map[string]func(*testing.T, *testNode){
		"firewall":           func(_ *testing.T, h *testNode) { h.remote("hop.example").refuse = true },
		"cut at MAIL":        replying("MAIL", "close"),
		"allow list":         replying("RCPT", "554 5.7.1 Relay access denied"),
		"unrecognized reply": replying("DATA", "550 go away"),
		"resolver":           func(_ *testing.T, h *testNode) { h.order[1] = "other.example" },
		"signing key": func(t *testing.T, h *testNode) {
			rules, _ := signing(t, "true")
			rules.Signers[0].Key = rules.Signers[0].Selector // no such file
			h.rules(func(r *Rules) { r.Outgoing = rules })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inReplicas(t, func(t *testing.T, c *replicas) {
				c.useSmarthost()
				breakNode(t, c.leader)
				for i := range 30 {
					c.leader.submitContent("From: a@sender.example\r\n\r\n", nil, fmt.Sprintf("r%d@d%d.example", i, i%3))
				}
				c.drained(5 * time.Second)
				expectReceived(t, c, "hop.example", [3]int{0, 30, 0})
				if faults := c.leader.delivery.nodeFaults(); len(faults) != 1 || faults[0].Helper != c.first.Process().Node {
					t.Errorf("the leader's faults are %+v", faults)
				}
				if d := c.leader.delivery; len(d.failingSites())+len(d.refusingSites()) > 0 {
					t.Errorf("the destination is blamed: %+v %+v", d.failingSites(), d.refusingSites())
				}
			})
		})
	}
}

func TestEachCauseFindsItsOwnHelper(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		for _, h := range c.all() {
			h.remote("x.example").refuse = h != c.first
			h.remote("y.example").refuse = h != c.second
		}
		c.second.remote("z.example") // the others get NXDOMAIN
		for range 10 {
			c.leader.submit(nil, "a@x.example", "a@y.example", "a@z.example", "a@sender.example")
		}
		c.drained(5 * time.Second)
		expectReceived(t, c, "x.example", [3]int{0, 10, 0})
		expectReceived(t, c, "y.example", [3]int{0, 0, 10})
		expectReceived(t, c, "z.example", [3]int{0, 0, 10})
		expectReceived(t, c, "sender.example", [3]int{10, 0, 0})
	})
}

func TestHelperExpandsAnAliasThatTheLeaderCannotRead(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		for _, h := range c.all() {
			targets := `"ann@sender.example"`
			if h == c.leader {
				targets = `string(1 / (rcpt.local.size() - 4))`
			}
			h.rules(func(r *Rules) {
				r.Router = table(t, h.testNet, alias(t, "team", targets), route.Router{Name: "internet", MX: true})
			})
		}
		c.leader.submit(nil, "team@x.example")
		c.drained(5 * time.Second)
		if got := c.leader.remote("sender.example").got(); len(got) != 1 || !strings.HasPrefix(got[0].to[0], "ann@") {
			t.Errorf("received %+v", got)
		}
	})
}

func TestRepliesThatAreNeverDelegated(t *testing.T) {
	for _, x := range []struct{ host, reply string }{
		{"hop.example", "550 5.1.1 No such user"},
		{"hop.example", "450 4.7.1 Greylisted, try again later"},
		{"hop.example", "554 5.7.1 Client host blocked using zen.spamhaus.org"},
		{"hop.example", "452 4.2.2 Mailbox full"},
		{"x.example", "450 4.7.1 Not now"},
		{"x.example", "554 5.7.1 Relay access denied"},
		{"x.example", "421 4.7.28 Too much mail from your IP address"},
	} {
		t.Run(x.reply, func(t *testing.T) {
			inReplicas(t, func(t *testing.T, c *replicas) {
				if x.host == "hop.example" {
					c.useSmarthost()
				}
				c.received(x.host)
				c.leader.remote(x.host).reply = always("RCPT TO:<a@", x.reply)
				c.leader.submit(nil, "a@x.example")
				time.Sleep(10 * time.Second)
				if connectionsTo(c.leader, x.host) == 0 || connectionsTo(c.first, x.host)+connectionsTo(c.second, x.host) > 0 {
					t.Error("the leader is not the only node that has connected")
				}
			})
		})
	}
}

func TestConnectionFailureAfterABlockIsNotDelegated(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.received("x.example")
		host := c.leader.remote("x.example")
		host.reply = always("RCPT", "554 5.7.1 Client host blocked using zen.spamhaus.org")
		c.leader.submit(nil, "a@x.example")
		time.Sleep(10 * time.Second)
		host.change(func(r *remote) { r.refuse = true })
		id := c.leader.submit(nil, "b@x.example")
		c.within(time.Minute, "deferral", func() bool { return strings.Contains(c.leader.history(id), "deferred") })
		expectReceived(t, c, "x.example", [3]int{})
	})
}

func TestFailureIsPermanentOnceTheNodesAgree(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		id := c.leader.submit(nil, "a@nowhere.example")
		c.drained(5 * time.Second)
		if got := c.leader.history(id); got != "accepted failed[0] 550" || len(c.leader.remote("sender.example").got()) != 1 {
			t.Errorf("history: %s", got)
		}
		c.useSmarthost()
		for _, h := range c.all() {
			h.remote("hop.example").reply = always("RCPT TO:<a@", "550 go away")
		}
		c.leader.submit(nil, "control@x.example")
		c.drained(5 * time.Second)
		id = c.leader.submit(nil, "a@x.example")
		c.drained(5 * time.Second)
		if got := c.leader.history(id); strings.Count(got, "claimed") != 3 || strings.Count(got, "failed") != 1 {
			t.Errorf("history: %s", got)
		}
		if faults := c.leader.delivery.nodeFaults(); len(faults) > 0 {
			t.Errorf("the leader is blamed for %+v", faults)
		}
	})
}

func TestHelperDoesNotWeakenTLSOrChangeTheRouter(t *testing.T) {
	for _, router := range []route.Router{{Name: "smarthost", TLS: route.TLSRequire}, {Name: "archive"}} {
		inReplicas(t, func(t *testing.T, c *replicas) {
			c.useSmarthost()
			c.leader.remote("hop.example").refuse = true
			router.Hosts = [][]string{{"hop.example"}}
			c.leader.rules(func(r *Rules) { r.Router = table(t, c.leader.testNet, router) })
			id := c.leader.submit(nil, "a@x.example")
			c.within(5*time.Second, "deferral", func() bool { return strings.Contains(c.leader.history(id), "deferred") })
			expectReceived(t, c, "hop.example", [3]int{})
		})
	}
}

func TestDelegationEndsAfterTheRepair(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.useSmarthost()
		hop := c.leader.remote("hop.example")
		hop.refuse = true
		for range 40 {
			c.leader.submit(nil, "a@x.example")
			time.Sleep(time.Second)
		}
		if n := connectionsTo(c.leader, "hop.example"); n != 1 {
			t.Errorf("the leader has tried %d connections", n)
		}
		hop.change(func(r *remote) { r.refuse = false })
		c.within(time.Minute, "the fault ends without mail", func() bool { return len(c.leader.delivery.nodeFaults()) == 0 })
		c.leader.submit(nil, "a@x.example")
		c.drained(5 * time.Second)
		expectReceived(t, c, "hop.example", [3]int{1, 40, 0})
	})
}

func TestDeferredMailLeavesWhenOnlyAHelperRecovers(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.useSmarthost()
		for _, h := range c.all() {
			h.remote("hop.example").refuse = true
		}
		for range 3 {
			c.leader.submit(nil, "a@x.example")
		}
		time.Sleep(20 * time.Second)
		if d := c.leader.delivery; len(d.nodeFaults()) > 0 || len(d.failingSites()) != 1 {
			t.Errorf("a shared outage is reported as %+v and %+v", d.nodeFaults(), d.failingSites())
		}
		c.second.remote("hop.example").change(func(r *remote) { r.refuse = false })
		c.drained(2 * time.Minute)
		expectReceived(t, c, "hop.example", [3]int{0, 0, 3})
	})
}

// pauseHelperAt makes the first helper deliver a message, and returns once the host has received a command, which it
// answers when resume is called.
func pauseHelperAt(c *replicas, command string) (history func() string, hold func() error, resume func()) {
	c.useSmarthost()
	c.leader.remote("hop.example").refuse = true
	reached := make(chan struct{}, 10)
	resumed := make(chan struct{})
	c.first.remote("hop.example").reply = func(line string) string {
		if line == command {
			reached <- struct{}{}
			<-resumed
		}
		return ""
	}
	id := c.leader.submit(nil, "a@x.example")
	<-reached
	time.Sleep(time.Second) // the claim is committed
	history = func() string { return c.second.history(id) }
	hold = func() error { return c.leader.ApplyAction(c.leader.t.Context(), queue.ActionHold, id, "test", "test") }
	return history, hold, func() { close(resumed) }
}

func TestHoldStopsAHelpersFinalDot(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		history, hold, resume := pauseHelperAt(c, "DATA")
		if err := hold(); err != nil {
			t.Fatal(err)
		}
		resume()
		time.Sleep(10 * time.Second)
		expectReceived(t, c, "hop.example", [3]int{})
		if got := history(); got != "accepted claimed[0] held returned[0]" {
			t.Errorf("history: %s", got)
		}
	})
}

func TestLostHelperLeavesADoubtOnlyAfterThePermit(t *testing.T) {
	for command, doubts := range map[string]int{"DATA": 0, ".": 1} {
		inReplicas(t, func(t *testing.T, c *replicas) {
			history, _, resume := pauseHelperAt(c, command)
			c.network.Partition(c.first.Process().Node, c.leader.Process().Node)
			c.drained(30 * time.Second)
			c.network.Heal()
			resume()
			time.Sleep(15 * time.Second)
			expectReceived(t, c, "hop.example", [3]int{0, doubts, 1})
			if got := history(); strings.Count(got, "indoubt") != doubts {
				t.Errorf("history after a partition at %s: %s", command, got)
			}
		})
	}
}

func TestHistoryAndTraceShowBothNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spans := tracetest.NewSpanRecorder()
		provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
		c := openReplicas(t, func(o *Options) { o.Tracer = provider.Tracer(o.Process.Node) })
		c.useSmarthost()
		c.leader.remote("hop.example").refuse = true
		accepting := event.Trace{TraceID: [16]byte{1}, SpanID: [8]byte{1}, Flags: 1}
		id := c.leader.submit(func(s *intake.Submission) { s.Trace = accepting }, "a@x.example")
		c.drained(5 * time.Second)
		time.Sleep(time.Second)
		leader := c.leader.Process().Node
		helper := c.first.Process().Node
		records := c.leader.LocalHistory(id)
		claimed := records[1].Event.(*event.Claimed)
		if claimed.By.Node != leader || claimed.Delegation.Helper != helper || !strings.Contains(claimed.Delegation.Reason, "refused") {
			t.Errorf("claim: %+v", claimed)
		}
		if node := records[2].Event.(*event.Delivered).Attempt.Node; node != helper {
			t.Errorf("delivered by %s", node)
		}
		seen := map[string]string{}
		for _, span := range spans.Ended() {
			if span.SpanContext().TraceID() != accepting.TraceID {
				t.Errorf("%s is in another trace", span.Name())
			}
			for _, a := range span.Attributes() {
				seen[span.InstrumentationScope().Name+" "+span.Name()] += a.Value.AsString() + " "
			}
		}
		if !strings.Contains(seen[leader+" delivery.delegate"], "refused") || !strings.Contains(seen[helper+" delivery.attempt"], "delivered") {
			t.Errorf("spans: %q", seen)
		}
	})
}

func TestStoppingHelperReturnsItsWaitingMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openReplicas(t, func(o *Options) {
			o.Sites.InitialConcurrency = 1
			o.Sites.Concurrency = 1
		})
		_, _, resume := pauseHelperAt(c, "DATA")
		for i := range 8 {
			c.leader.submit(nil, fmt.Sprintf("r%d@x.example", i))
		}
		c.within(time.Minute, "mail waits for the helper's connection", func() bool { return c.first.delivery.activeQueue.Load().Waiting > 0 })
		time.AfterFunc(time.Second, resume)
		c.first.delivery.Drain(t.Context())
		c.drained(10 * time.Second)
		expectReceived(t, c, "hop.example", [3]int{0, 1, 8})
	})
}
