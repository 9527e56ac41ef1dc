package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/smtp/smtptest"
	"quorumta/test/sim"
)

// onQuietStage is onStage without the application that keeps sending.
func onQuietStage(t *testing.T, test func(*stage)) {
	inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
		s := newEmptyStage(t)
		s.quiet = true
		s.open(stalls)
		time.Sleep(22 * time.Second)
		test(s)
	})
}

// sendThrough submits two messages through each of the nodes.
func (s *stage) sendThrough(from string, nodes ...string) {
	s.t.Helper()
	for i, node := range slices.Repeat(nodes, 2) {
		s.must(s.submit(node, from, fmt.Sprintf("user%d@else.example", i)))
	}
}

// awaitQueued waits until the queue has a number of messages.
func (s *stage) awaitQueued(want uint64) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		totals, err := s.operator().Call(s.t.Context(), api.ProcQueueCount, api.CountRequest{})
		s.must(err)
		if totals.Total == want {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("the queue has %+v, want %d messages", totals, want)
		}
	}
}

// status returns the status according to n2.
func (s *stage) status() *api.Status {
	status, err := s.operator().Call(s.t.Context(), api.ProcClusterStatus, struct{}{})
	s.must(err)
	return status
}

func TestOnlyAHangingNextHopIsNotified(t *testing.T) {
	onStage(t, func(s *stage) {
		s.locked(func() { s.dataDelay = 85 * time.Second })
		s.sendThrough("app@corp.example", "n1", "n2", "n3")
		time.Sleep(3 * time.Minute)
		s.await("silence about a slow next hop", time.Now(), 0, func() bool { return len(s.alerts) == 0 })
		s.locked(func() { s.dataDelay = 0 })
		time.Sleep(90 * time.Second)
		s.locked(func() { s.dataDelay = time.Hour })
		s.await("the alert about a hanging one", time.Now(), 2*time.Minute, func() bool {
			return len(s.received("QuorumtaNextHostAway", "not responding", "firing")) > 0
		})
	})
}

// n2 and n3 fail in the first outage, and have nothing to send between the repair and the second one.
func TestSecondOutageHasItsOwnStart(t *testing.T) {
	onQuietStage(t, func(s *stage) {
		s.stopSmarthost()
		s.sendThrough("app@corp.example", "n1", "n2", "n3")
		time.Sleep(10 * time.Second)
		_, err := s.operator().Change(s.t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionRemove, All: true, By: "ann"})
		s.must(err)
		time.Sleep(20 * time.Second)
		s.startSmarthost()
		s.sendThrough("app@corp.example", "n1")
		s.awaitQueued(0)
		time.Sleep(time.Minute)

		began := time.Now()
		s.stopSmarthost()
		s.sendThrough("app@corp.example", "n2", "n3")
		time.Sleep(15 * time.Second)
		problems := s.status().Problems
		if i := slices.IndexFunc(problems, api.Alert.IsAboutSite); i < 0 || problems[i].Since.Before(began) || !problems[i].Notice {
			s.t.Fatalf("the outage began at %v, but the problems are %+v", began, problems)
		}
		s.await("the alert", began, 2*time.Minute, func() bool { return len(s.received("QuorumtaNextHostAway", "", "firing")) > 0 })
	})
}

func TestSuspensionAndRerouteDuringAnOutage(t *testing.T) {
	onQuietStage(t, func(s *stage) {
		s.stopSmarthost()
		s.checkSuspendedMail()
		s.checkHopReroute()
		s.checkTranscriptHint()
	})
}

// checkSuspendedMail suspends a sender during an outage, and repairs the smarthost. It leaves no mail behind.
func (s *stage) checkSuspendedMail() {
	ctx := s.t.Context()
	deferred := func() (n int) {
		backlog, err := s.operator().Call(ctx, api.ProcQueueBacklog, api.BacklogRequest{})
		s.must(err)
		for _, d := range backlog.Domains {
			n += d.Deferred
		}
		return n
	}
	s.sendThrough("bot@news.corp.example", "n1", "n2", "n3")
	time.Sleep(10 * time.Second)
	if deferred() == 0 {
		s.t.Fatal("no mail is deferred during the outage")
	}
	suspension := api.SuspendRequest{Subject: "sender", Name: "corp.example", By: "ann"}
	if result, err := s.operator().Change(ctx, api.ProcSiteSuspend, suspension); err != nil || len(result.Warnings) > 0 {
		s.t.Fatalf("suspending the parent domain: %+v, %v", result, err)
	}
	_, err := s.operator().Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, Query: "to:user0@else.example", By: "ann"})
	s.must(err)
	s.startSmarthost()
	time.Sleep(30 * time.Second)
	for range 15 { // for longer than an alert takes
		status := s.status()
		count := status.Waiting.ForSuspension(status.Suspensions[0]).String()
		quotesOutage := func(a api.Alert) bool { return strings.Contains(a.Reply, "connection refused") }
		if count != "5 messages wait, and 1 message is held" || deferred() > 0 || slices.ContainsFunc(status.Problems, quotesOutage) {
			s.t.Fatalf("after the repair, %s, %d recipients are deferred, and the problems are %+v", count, deferred(), status.Problems)
		}
		time.Sleep(4 * time.Second)
	}
	suspension.Resume = true
	_, err = s.operator().Change(ctx, api.ProcSiteSuspend, suspension)
	s.must(err)
	s.awaitQueued(1)
	_, err = s.operator().Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionRemove, All: true, By: "ann"})
	s.must(err)
}

// checkHopReroute moves the queued and future mail of the failing smarthost to another host, and back.
func (s *stage) checkHopReroute() {
	reroute := func(hop string, hosts ...string) error {
		_, err := s.operator().Change(s.t.Context(), api.ProcSiteReroute, api.Reroute{NextHop: hop, Hosts: hosts, By: "ann"})
		return err
	}
	port, err := s.network.Host("outside").Listen("192.0.2.26:25")
	s.must(err)
	standby := new(smtptest.NextHop)
	defer standby.Serve(s.t, port)()
	s.stopSmarthost()
	s.sendThrough("app@corp.example", "n1", "n2", "n3")
	time.Sleep(10 * time.Second)
	if err := reroute("192.0.2.99", "192.0.2.26"); err == nil || !strings.Contains(err.Error(), "not a next hop") {
		s.t.Errorf("rerouting a host that no router names: %v", err)
	}
	s.must(reroute("192.0.2.25:587", "192.0.2.26"))
	s.awaitQueued(0)
	s.sendThrough("app@corp.example", "n1", "n2", "n3")
	s.awaitQueued(0)
	s.startSmarthost()
	s.must(reroute("192.0.2.25:587"))
	time.Sleep(time.Second)
	s.sendThrough("app@corp.example", "n1", "n2", "n3")
	s.awaitQueued(0)
	moved := slices.DeleteFunc(standby.Messages(), func(m smtptest.Message) bool { return m.From != "app@corp.example" })
	if len(moved) != 12 {
		s.t.Errorf("the other host has received %d messages, want the 12 from before the reroute was undone", len(moved))
	}
}

// checkTranscriptHint starts captures for a domain behind the smarthost, and for the smarthost.
func (s *stage) checkTranscriptHint() {
	for name, want := range map[string][]string{"else.example": {"192.0.2.25:587"}, "192.0.2.25": nil, "*.example": nil} {
		t, err := s.operator().Call(s.t.Context(), api.ProcTranscriptStart, api.CaptureRequest{NextHop: name, DurationSeconds: 10, By: "ann"})
		s.must(err)
		if !slices.Equal(t.OtherHops, want) {
			s.t.Errorf("a capture of %s suggests %q, want %q", name, t.OtherHops, want)
		}
	}
}
