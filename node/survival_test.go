package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/queue/fallback"
)

// operator returns a client of n1's admin API.
func (s *deviceSim) operator() *api.Client {
	return s.nodes["n1"].admin.ClientFor("ann", api.Permissions{Role: string(control.RoleAdmin)})
}

// survive runs "cluster survive --for" on n1.
func (s *deviceSim) survive(duration time.Duration) error {
	_, err := s.operator().Call(s.t.Context(), api.ProcClusterSurvive, api.SurviveRequest{LifeSeconds: int64(duration / time.Second)})
	return err
}

// expectDeferral checks that n1 defers a device's mail, and does not ask for the floating address.
func (s *deviceSim) expectDeferral() {
	s.t.Helper()
	var reply *gosmtp.SMTPError
	if err := s.send("n1", "refused", 1, "pager"); !errors.As(err, &reply) || reply.Code/100 != 4 || s.nodes["n1"].checkFallbackReady() == nil {
		s.t.Fatalf("got %v, want 4xx from a node that is not ready", err)
	}
}

func TestSurvivalLastsUntilTheQuorumIsStable(t *testing.T) {
	simulateWaiting(t, "", func(s *deviceSim) {
		if err := s.survive(time.Hour); err == nil || !strings.Contains(err.Error(), "has a quorum") {
			s.t.Fatalf("with a quorum, the command returned %v", err)
		}
		s.loseQuorum()
		waiting := s.newSession("10.0.9.9", "waiting", 1)
		var sending sync.WaitGroup
		finishSessions(&sending, []*steppedSession{waiting}, 10*time.Second)
		time.Sleep(time.Second)
		s.must(s.survive(72 * time.Hour))
		sending.Wait()
		s.expectReceivers("waiting", "pager")
		s.must(s.nodes["n1"].checkFallbackReady())
		untrusted := s.newSession("192.0.2.99", "untrusted", 1)
		untrusted.runUntil(len(sessionSteps), 10*time.Second)
		if untrusted.code != 421 {
			s.t.Errorf("an untrusted client got %d, want 421", untrusted.code)
		}

		s.nodes["n1"].cutPower(0)
		s.isolate("n1")
		s.start("n1")
		n1 := s.nodes["n1"]
		s.must(s.send("n1", "restarted", 1, "pager", "held"))
		s.expectReceivers("restarted", "pager")

		s.heal()
		s.must(s.send("n1", "replicated", 1, "held"))
		if n1.fallback.Len() > 0 {
			s.t.Error("mail was not replicated although the quorum is back")
		}
		time.Sleep(2 * time.Minute)
		s.loseQuorum() // which restarts the ten minutes
		s.must(s.send("n1", "relapse", 1, "pager"))
		s.heal()
		time.Sleep(9*time.Minute + 30*time.Second)
		if !n1.fallback.IsSurviving() {
			s.t.Fatal("the mode has ended before the quorum has lasted for ten minutes")
		}
		s.await("the end of the mode", func() bool { return !n1.fallback.IsSurviving() })
		s.await("the audit records", func() bool {
			log, err := s.operator().Call(s.t.Context(), api.ProcAuditList, api.AuditRequest{})
			text := fmt.Sprintf("%+v", log)
			return err == nil && strings.Contains(text, "for 72h") && strings.Contains(text, "the quorum has lasted")
		})
		if found := s.violations(); len(found) > 0 {
			s.t.Error(found)
		}
	})
}

func TestMailIsDeliveredAfterSurvivalHasEnded(t *testing.T) {
	endings := map[string]func(*deviceSim){
		"expiry": func(*deviceSim) { time.Sleep(time.Minute) },
		"command": func(s *deviceSim) {
			_, err := s.operator().Call(s.t.Context(), api.ProcClusterSurvive, api.SurviveRequest{End: true})
			s.must(err)
		},
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			simulateWaiting(t, "outage_wait: 0s", func(s *deviceSim) {
				s.loseQuorum()
				s.expectDeferral()
				s.locked(func() { s.defers = true })
				s.must(s.survive(time.Minute))
				s.must(s.send("n1", "late", 1, "slow", "held"))
				end(s)
				s.expectDeferral()
				s.nodes["n1"].cutPower(0)
				s.isolate("n1")
				s.start("n1")
				s.expectDeferral()
				s.locked(func() { s.defers = false })
				s.expectReceivers("late", "slow")
				s.drain()
				s.expectReceivers("late", "held slow")
				n1 := s.nodes["n1"]
				left, err := n1.dataFS().List(n1.dataFS().PathJoin(n1.startConfig.DataDir, fallback.Dir))
				if err != nil || slices.Contains(left, "survival.json") {
					s.t.Errorf("the directory holds %q (%v)", left, err)
				}
			})
		})
	}
}

func TestSurvivalOutlastsTheLimitsOfTheFallbackQueue(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		for _, p := range s.nodes {
			p.cutPower(0)
			p.stop()
		}
		time.Sleep(73 * time.Hour)
		s.start("n1")
		s.expectRefusal(451)
		s.must(s.survive(time.Hour))
		const count = 900 // more than the shards take over at once
		for i := range count {
			s.must(s.send("n1", fmt.Sprint("message", i), 1, "pager"))
		}
		s.expectReceivers(fmt.Sprint("message", count-1), "pager")
		s.start("n2")
		s.start("n3")
		if found := s.violations(); len(found) > 0 {
			s.t.Error(found)
		}
	})
}
