package node

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/fallback"
)

// sendSeries sends two messages per second to n1, and returns their subjects once all are acknowledged. Only those of
// the first seconds may wait for a commit to time out; later ones wait at most for an election.
func (s *deviceSim) sendSeries(name string, duration time.Duration) (subjects []string) {
	var sending sync.WaitGroup
	defer sending.Wait()
	for start := time.Now(); time.Since(start) < duration; time.Sleep(500 * time.Millisecond) {
		subject := fmt.Sprint(name, len(subjects))
		subjects = append(subjects, subject)
		sending.Go(func() {
			sent := time.Now()
			err := s.send("n1", subject, 1, "pager")
			if took := time.Since(sent); err != nil || (sent.Sub(start) >= 4*time.Second && took > 2*time.Second) {
				s.t.Errorf("%s: the reply took %v; error: %v", subject, took, err)
			}
		})
	}
	return subjects
}

// expectNoClaimOfARefusal checks that no log or history says that a client was refused.
func (s *deviceSim) expectNoClaimOfARefusal() {
	var text strings.Builder
	for _, r := range slices.Concat(s.drain()...) {
		if removed, ok := r.Event.(*event.Removed); ok {
			fmt.Fprintln(&text, removed.Reason)
		}
	}
	for name := range s.nodes {
		log, err := os.ReadFile(filepath.Join(s.dir, name+".log"))
		s.must(err)
		text.Write(log)
	}
	if claim := regexp.MustCompile(`.*( 451 |told to send).*`).FindString(text.String()); claim != "" {
		s.t.Errorf("every client got 250, but found: %s", claim)
	}
}

// expectNoFallback checks that the messages whose subjects have the prefix went directly to the cluster.
func (s *deviceSim) expectNoFallback(prefix string) {
	for _, history := range s.drain() {
		a, ok := history[0].Event.(*event.Accepted)
		if ok && strings.HasPrefix(a.Subject, prefix) && slices.Contains(a.Rules, event.FallbackQueueMarker) {
			s.t.Errorf("%s has depended on one disk, although the cluster could commit", a.Subject)
		}
	}
}

func (s *deviceSim) hangPeerDisks() {
	s.disks["n2"].Hang()
	s.disks["n3"].Hang()
}

func (s *deviceSim) repairDisks() {
	for _, disk := range s.disks {
		disk.SetSyncDelay(0)
		disk.Resume()
	}
}

// Only the messages that are sent before n1 can know of the stall may arrive twice, and none waits for its end.
func TestStalledDisksDuplicateOnlyMailInFlight(t *testing.T) {
	const detectionTime = 2 * time.Second
	for name, stall := range map[string]func(*deviceSim){
		"hung": (*deviceSim).hangPeerDisks,
		"hung under all leaders": func(s *deviceSim) {
			s.must(s.nodes["n1"].cluster.SetCordoned(s.t.Context(), "n1", true))
			s.await("the leadership transfer", func() bool { return !s.nodes["n1"].view.leadsAnyShard() })
			time.Sleep(time.Second)
			s.hangPeerDisks()
		},
		"slow": func(s *deviceSim) {
			s.disks["n2"].SetSyncDelay(5 * time.Second)
			s.disks["n3"].SetSyncDelay(5 * time.Second)
		},
		"one hung and one unreachable": func(s *deviceSim) {
			s.must(s.nodes["n1"].cluster.SetCordoned(s.t.Context(), "n3", true))
			s.isolate("n2")
			time.Sleep(15 * time.Second)
			s.disks["n3"].Hang()
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateDevices(t, func(s *deviceSim) {
				defer s.repairDisks()
				stall(s)
				began := time.Now()
				subjects := s.sendSeries("during", 20*time.Second)
				for _, subject := range subjects {
					if s.receivers(subject) == "" {
						s.t.Errorf("%s has not arrived during the stall", subject)
					}
				}
				s.must(s.nodes["n1"].checkFallbackReady())
				s.repairDisks()
				s.sendSeries("recovering", 3*time.Second)
				if found := s.violations(); len(found) > 0 {
					s.t.Error(found)
				}
				for _, c := range s.duplicates() {
					if late := s.sentAt[c.subject].Sub(began); late >= detectionTime {
						s.t.Errorf("%s was sent %v into the stall, and has arrived twice", c.subject, late)
					}
				}
				s.sendSeries("after", 2*time.Second)
				s.expectNoFallback("after")
				s.expectNoClaimOfARefusal()
			})
		})
	}
}

func TestHarmlessStallsCauseNoFallback(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		s.hangPeerDisks()
		time.AfterFunc(1800*time.Millisecond, s.repairDisks)
		s.sendSeries("brief", 4*time.Second)

		s.disks["n3"].Hang()
		s.sendSeries("minority", 6*time.Second)
		s.repairDisks()

		var sending sync.WaitGroup
		sending.Go(func() { s.sendSeries("false suspicion", time.Second) })
		for range 50 {
			s.nodes["n1"].queue.RecordSubmitTimeout()
			time.Sleep(deviceLatency)
		}
		sending.Wait()
		s.expectNoFallback("")
	})
}

// n1 cannot reach the shards that n3 leads, so their messages stay in its fallback queue.
func TestUnreachableShardDelaysNoOtherMail(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		n1 := s.nodes["n1"]
		s.loseQuorum()
		s.await("leaders on both other nodes", func() bool { return s.nodes["n2"].view.leadsAnyShard() && s.nodes["n3"].view.leadsAnyShard() })
		s.locked(func() { s.defers = true })
		const count = 120
		for i := range count {
			s.must(s.send("n1", fmt.Sprint("message", i), 1, "slow"))
		}
		s.network.Heal()
		s.network.Partition("n1", "n3")
		s.await("a reachable shard", func() bool { return n1.queue.Ready() == nil })
		time.Sleep(2 * time.Second)
		paths, err := fallback.ListFiles(n1.dataFS(), n1.startConfig.DataDir)
		s.must(err)
		if len(paths) == 0 || len(paths) == count {
			s.t.Fatalf("%d of %d messages are left, want those of some shards", len(paths), count)
		}
		for _, path := range paths {
			f, err := fallback.ReadFile(n1.dataFS(), path)
			s.must(err)
			if id := f.Groups()[0].ID; n1.cluster.CheckAccepting(id.Shard()) == nil || filepath.Ext(path) != ".mail" {
				s.t.Errorf("%s (%s) is neither handed over nor left to local delivery", id, filepath.Base(path))
			}
		}
		s.sendSeries("new", 2*time.Second)
		if found := s.violations(); len(found) > 0 || len(s.duplicates()) > 0 {
			s.t.Error(found, s.duplicates())
		}
		s.expectNoFallback("new")
	})
}

func TestFallbackReadinessNeedsStorage(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		defer s.repairDisks()
		n1 := s.nodes["n1"]
		expect := func(situation string, after time.Duration, wantPlain, wantFallback bool) {
			time.Sleep(after)
			plain := n1.readiness.Err()
			withFallback := n1.checkFallbackReady()
			status := n1.localStatus().FallbackError
			if (plain == nil) != wantPlain || (withFallback == nil) != wantFallback || (status == "") != wantFallback {
				s.t.Errorf("%s: /readyz: %v; /readyz?fallback: %v; status: %q", situation, plain, withFallback, status)
			}
		}
		s.hangPeerDisks()
		s.must(s.send("n1", "stalled", 1, "pager"))
		expect("the other disks hang", 7*time.Second, true, true)
		s.disks["n1"].Hang()
		time.Sleep(7 * time.Second)
		if n1.checkFallbackReady() == nil {
			s.t.Error("n1 is ready although all disks hang")
		}
		s.repairDisks()
		s.drain()
		expect("repaired", 0, true, true)

		s.loseQuorum()
		expect("no quorum", 10*time.Second, false, true)
		s.disks["n1"].Hang()
		expect("the idle disk pauses", 3*time.Second, false, true)
		expect("the idle disk hangs", 3*time.Second, false, false)
		s.repairDisks()
		expect("the disk has recovered", time.Second, false, true)
	})
}
