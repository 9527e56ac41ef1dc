package node

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/smtp/smtptest"
	"quorumta/test/sim"
)

var allIncidents = flag.Bool("incidents", false, "stage all incidents, instead of those in stagedByDefault")

// stagedByDefault lists the tests that run without the flag. Each takes about ten seconds.
var stagedByDefault = []string{
	"TestChangeDoesNotParseUnchangedTable",
	"TestIncidentsAreNotified/ExpiredPassword", "TestIncidentsAreNotified/LostQuorum", "TestRoutineEventsAreNotNotified",
	"TestOfficeMistakesAreNotNotified/BusySmarthost", "TestOfficeMistakesAreNotNotified/BusyMX",
	"TestOfficeOutagesAreNotified/BusySmarthost0", "TestOfficeOutagesAreNotified/BusySmarthost3", "TestOfficeOutagesAreNotified/BusyMX0",
	"TestMailDeferredForADayIsNotified", "TestDeviceThatKeepsFailingIsNotified", "TestUnspecificDeferralIsNotified/BusyMX",
	"TestAddressFaultsAreNotified/StoppedEverywhere", "TestBackupRecordsTheFloatingAddress",
	"TestReservationLastsUntilItsNodeHasCaughtUp",
	"TestOnlyAHangingNextHopIsNotified", "TestSecondOutageHasItsOwnStart", "TestSuspensionAndRerouteDuringAnOutage",
}

// incident is a failure that must cause a notification.
type incident struct {
	name string
	// alert is the name of the expected alert, and cause a part of its summary or reply.
	alert, cause string
	// verdict, unless empty, opens the title of the only notification before the repair.
	verdict string
	// blocksMail is set if the postmaster cannot be reached before the repair, and stopsHeartbeat if no node can
	// accept mail.
	blocksMail, stopsHeartbeat bool
	// begin causes the failure, and returns the function that repairs it.
	begin func(s *stage) (repair func())
}

var incidents = []incident{
	{name: "ExpiredPassword", alert: "QuorumtaNextHopRefuses", cause: "has expired",
		verdict: api.VerdictNotDeliveredTo, blocksMail: true, begin: func(s *stage) func() {
			return s.setReply(&s.loginReply, "535 5.7.8 The password "+stageSecret+" has expired")
		}},
	{name: "SmarthostRejects", alert: "QuorumtaNextHopRefuses", cause: "Relay access denied",
		verdict: api.VerdictNotDeliveredTo, blocksMail: true, begin: func(s *stage) func() {
			return s.setReply(&s.rcptReply, "554 5.7.1 Relay access denied")
		}},
	{name: "SmarthostDefers", alert: "QuorumtaNextHopDefers", cause: "Lookup failure",
		verdict: api.VerdictNotDeliveredTo, blocksMail: true, begin: func(s *stage) func() {
			return s.setReply(&s.rcptReply, "451 4.3.0 Lookup failure")
		}},
	{name: "FirewalledNode", alert: "QuorumtaNodeCannotDeliver", cause: "n1 cannot deliver", begin: func(s *stage) func() {
		s.network.Partition("n1", "outside") // n1 is also the first to send notifications
		return s.network.Heal
	}},
	{name: "DeadNode", alert: "QuorumtaNodeDown", cause: "n1", begin: func(s *stage) func() {
		s.kill("n1")
		return func() { s.start("n1") }
	}},
	{name: "LostQuorum", alert: "QuorumtaShardWithoutLeader", cause: "no leader",
		verdict: "The cluster is not accepting mail: n1 and n2 are down", stopsHeartbeat: true, begin: func(s *stage) func() {
			s.kill("n1", "n2")
			return func() {
				s.start("n1")
				s.start("n2")
			}
		}},
	{name: "FullDisk", alert: "QuorumtaDisk", cause: "disk", begin: func(s *stage) func() {
		s.disks["n1"].LimitFreeSpace(0)
		return s.disks["n1"].RemoveSpaceLimit
	}},
	{name: "DeadLetter", alert: "QuorumtaDeadLetters", cause: "dead letter", begin: func(s *stage) func() {
		s.must(s.submit("n2", "shop@unknown.example", "unknown@else.example"))
		return func() {
			_, err := s.operator().Change(s.t.Context(), api.ProcDeadLetterDismiss, api.DismissRequest{All: true, By: "ann"})
			s.must(err)
		}
	}},
	{name: "MovedApplication", alert: "QuorumtaMailFails", cause: "client 192.168.7.7): 550 5.7.1 Relaying denied", begin: func(s *stage) func() {
		s.must(s.submit("n1", "erp@corp.example", "first@else.example"))
		time.Sleep(10 * time.Second)
		send := func(client string) {
			for i := range 6 {
				_ = s.submitFrom(client, fmt.Sprint("n", 1+i%3), "erp@corp.example", fmt.Sprintf("user%d@else.example", i)) // it may be refused
				time.Sleep(time.Second)
			}
		}
		send("192.168.7.7")
		return func() { send(officeDesktop) }
	}},
	{name: "OverQuota", alert: "QuorumtaApplicationOverQuota", cause: "shop", begin: func(s *stage) func() {
		stopFlood := s.sendAsShop(time.Second)
		return func() {
			stopFlood()
			s.sendAsShop(15 * time.Second)
		}
	}},
	{name: "ResetQuota", alert: "QuorumtaApplicationOverQuota", cause: "shop", begin: func(s *stage) func() {
		stopFlood := s.sendAsShop(time.Second)
		return func() {
			stopFlood()
			time.Sleep(2 * time.Second)
			_, err := s.operator().Change(s.t.Context(), api.ProcRateReset, api.RateResetRequest{Key: "shop", By: "ann"})
			s.must(err)
		}
	}},
}

// onStage runs test with a cluster that has been delivering mail for a while.
func onStage(t *testing.T, test func(*stage)) {
	inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
		s := newStage(t, stalls, 0)
		time.Sleep(22 * time.Second)
		test(s)
	})
}

// inVirtualTime runs a test that can start whole nodes.
func inVirtualTime(t *testing.T, test func(*testing.T, *sim.StallResolver)) {
	if !*allIncidents && !slices.Contains(stagedByDefault, t.Name()) {
		t.Skip("run make incidents")
	}
	var stalls sim.StallResolver
	stalls.InSubprocess(t, func() {
		t.Setenv("NO_PROXY", "*")
		synctest.Test(t, func(t *testing.T) { test(t, &stalls) })
	})
}

// Each incident is announced once within two minutes, with its cause, and so is its end.
func TestIncidentsAreNotified(t *testing.T) {
	for _, in := range incidents {
		t.Run(in.name, func(t *testing.T) { onStage(t, in.run) })
	}
}

func (in incident) run(s *stage) {
	count := func(status string) int { return len(s.received(in.alert, in.cause, status)) }
	began := time.Now()
	repair := in.begin(s)
	s.await("the start", began, 2*time.Minute, func() bool { return count("firing") > 0 })
	if !in.blocksMail {
		s.await("the mail about the start", began, 2*time.Minute, func() bool { return s.wasMailed("Next step:", in.cause) })
	}
	time.Sleep(45 * time.Second)
	s.locked(func() {
		if count("resolved") > 0 {
			s.t.Error("the end was announced before the repair")
		}
		if in.verdict != "" && (len(s.titles) != 1 || !strings.Contains(s.titles[0], "CRITICAL: "+in.verdict)) {
			s.t.Errorf("titles = %q, want one with %q", s.titles, in.verdict)
		}
		if silence := time.Since(s.lastHeartbeat); (silence > 15*time.Second) != in.stopsHeartbeat {
			s.t.Errorf("the last heartbeat was %v ago", silence)
		}
	})
	repaired := time.Now()
	repair()
	s.await("the end", repaired, 6*time.Minute, func() bool { return count("resolved") == count("firing") })
	s.await("the mail about the end", repaired, 6*time.Minute, func() bool { return s.wasMailed("RESOLVED:", in.cause) })
	s.locked(func() {
		seen := map[string]bool{}
		for _, a := range s.alerts {
			key := a.ID + " " + a.Status + " " + a.Severity
			if seen[key] {
				s.t.Errorf("%s was announced twice", key)
			}
			seen[key] = true
		}
	})
}

func TestChangedReplyIsNotified(t *testing.T) {
	onStage(t, func(s *stage) {
		for _, reply := range []string{"451 4.3.0 Temporary system problem", "554 5.7.1 Account suspended"} {
			s.setReply(&s.rcptReply, reply)
			s.await(reply, time.Now(), 2*time.Minute, func() bool { return len(s.received("QuorumtaNextHo", reply, "firing")) == 1 })
		}
		s.await("no other notification", time.Now(), 0, func() bool { return len(s.alerts) == 2 })
	})
}

func TestRoutineEventsAreNotNotified(t *testing.T) {
	onStage(t, func(s *stage) {
		for i := range 60 {
			to := fmt.Sprintf("reader%d@example%d.example", i, i%7)
			if i%5 == 0 {
				to = "unknown-" + to
			}
			s.must(s.submit(fmt.Sprint("n", 1+i%3), "news@corp.example", to))
		}
		s.await("the bounces", time.Now(), time.Minute, func() bool { return s.bounces == 12 })
		for _, name := range []string{"n1", "n2", "n3"} {
			s.stops[name]()
			time.Sleep(30 * time.Second)
			s.start(name)
			time.Sleep(10 * time.Second)
		}
		time.Sleep(2 * time.Minute)
		// The test notifications show that the channels work, and must be the only ones.
		_, err := s.operator().Call(s.t.Context(), api.ProcAlertTest, api.AlertTestRequest{AllNodes: true})
		s.must(err)
		s.locked(func() {
			if len(s.received("QuorumtaTest", "", "test")) != 3 || len(s.alerts) != 3 || len(s.mails) != 3 {
				s.t.Errorf("got %d mails and %v, want one test from each node", len(s.mails), s.alerts)
			}
		})
	})
}

func TestInstallationIsNotNotified(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, stalls *sim.StallResolver) {
		s := newStage(t, stalls, 3*time.Minute)
		s.await("silence", time.Now(), 0, func() bool { return len(s.alerts) == 0 })
		// A cluster that has worked gets no such time.
		s.kill("n1", "n2", "n3")
		s.start("n1")
		s.await("the lost quorum", time.Now(), 2*time.Minute, func() bool { return len(s.alerts) > 0 })
	})
}

func TestAlertOutlivesTheNodeThatRaisedIt(t *testing.T) {
	onStage(t, func(s *stage) {
		has := func(status string) bool { return len(s.received("QuorumtaDiskNearlyFull", "", status)) == 1 }
		s.disks["n1"].LimitFreeSpace(12e6)
		s.await("the start", time.Now(), 2*time.Minute, func() bool { return has("firing") })
		time.Sleep(10 * time.Second) // the others would repeat a notification that they have not learned of
		s.kill("n1")
		time.Sleep(3 * time.Minute)
		s.await("no end", time.Now(), 0, func() bool { return !has("resolved") })
		s.disks["n1"].RemoveSpaceLimit()
		s.start("n1")
		s.await("the end", time.Now(), 6*time.Minute, func() bool { return has("firing") && has("resolved") })
	})
}

// await waits until done, which is called with the mutex held, returns true. It logs the virtual time since from.
func (s *stage) await(what string, from time.Time, limit time.Duration, done func() bool) {
	s.t.Helper()
	for {
		var ok bool
		s.locked(func() { ok = done() })
		if time.Since(from) > limit {
			s.t.Fatalf("expected %s within %v", what, limit)
		}
		if ok {
			s.t.Logf("%s: after %.0f s", what, time.Since(from).Seconds())
			return
		}
		time.Sleep(time.Second)
	}
}

// received returns the alerts with a status whose name starts with name and that mention cause.
func (s *stage) received(name, cause, status string) []stagedAlert {
	return slices.DeleteFunc(slices.Clone(s.alerts), func(a stagedAlert) bool {
		return !strings.HasPrefix(a.Name, name) || a.Status != status || !strings.Contains(a.Summary+a.Reply, cause)
	})
}

// wasMailed reports whether the postmaster has received a paragraph with both texts.
func (s *stage) wasMailed(label, cause string) bool {
	paragraphs := strings.Split(strings.Join(s.mails, "\r\n\r\n"), "\r\n\r\n")
	return slices.ContainsFunc(paragraphs, func(p string) bool { return strings.Contains(p, label) && strings.Contains(p, cause) })
}

// setReply changes one of the smarthost's replies until the returned function is called.
func (s *stage) setReply(reply *error, line string) func() {
	s.locked(func() { *reply = smtptest.ReplyError(line) })
	return func() { s.locked(func() { *reply = nil }) }
}

// sendAsShop submits mail of the application with the quota, until the test ends or stop is called.
func (s *stage) sendAsShop(interval time.Duration) (stop func()) {
	ctx, stop := context.WithCancel(s.t.Context())
	var sending sync.WaitGroup
	s.t.Cleanup(sending.Wait)
	sending.Go(func() {
		for ctx.Err() == nil {
			_ = s.submit("n2", "shop@corp.example", "customer@else.example") // it may be over its quota
			time.Sleep(interval)
		}
	})
	return stop
}

// operator returns a client of n2's admin API.
func (s *stage) operator() *api.Client { return s.operatorOn("n2") }
