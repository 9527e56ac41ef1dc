package node

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	gosmtp "github.com/emersion/go-smtp"

	"quorumta/admin/api"
	"quorumta/delivery/suspension"
	"quorumta/queue/event"
	"quorumta/queue/fallback"
	"quorumta/queue/kv"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/totals"
)

var fallbackSeed = flag.Uint64("fallback.seed", 1, "seed of the faults in TestFallbackQueueWithFlappingQuorum")

// crashRound passes a message through n1's fallback queue, and reports whether crashAt has cut the power. n1 then
// restarts without a quorum, and with the chance to deliver what the cluster may already own.
func (s *deviceSim) crashRound(subject string, crashAt func(step string) bool) bool {
	crashed := func() (is bool) {
		s.locked(func() { is = s.crashAt == nil })
		return is
	}
	s.loseQuorum()
	s.locked(func() { s.crashAt, s.defers = crashAt, true })
	if err := s.send("n1", subject, 1, "pager", "team", "slow"); !crashed() {
		s.must(err)
	}
	s.await("local delivery", func() bool { return crashed() || s.receivers(subject) == "ann pager" })
	if !crashed() {
		s.network.Heal()
		s.await("the handover", func() bool { return crashed() || s.nodes["n1"].fallback.Len() == 0 })
	}
	if !crashed() {
		s.locked(func() { s.crashAt = nil })
		return false
	}
	s.isolate("n1")
	s.locked(func() { s.defers = false })
	s.start("n1")
	time.Sleep(3 * time.Second) // it first waits for the members that it cannot reach
	return true
}

func TestFallbackQueueSurvivesACrashAtEveryStep(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		var steps []string
		for crashed := true; crashed; s.heal() {
			skip := len(steps)
			crashed = s.crashRound(fmt.Sprint("round", skip), func(step string) bool {
				skip--
				if skip < 0 {
					steps = append(steps, step)
				}
				return skip < 0
			})
		}
		s.t.Logf("crashed before: %q", steps)
		for _, step := range []string{"rename.mail", "append.mail", "rename.handover", "propose", "await commit", "remove.handover"} {
			if !slices.Contains(steps, step) {
				s.t.Errorf("no crash before the step %q", step)
			}
		}
		if found := s.violations(); len(found) > 0 {
			s.t.Error(found)
		}
	})
}

func TestFallbackSimulationFindsAnUnsyncedHandoverMark(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		s.locked(func() { s.skipsMarkSync = true })
		s.crashRound("planted", func(step string) bool { return step == "remove.handover" })
		if found := s.violations(); !slices.Equal(found, []string{"unrecorded duplicate: {planted slow}"}) {
			s.t.Errorf("found %q, want the duplicate that the bug causes", found)
		}
	})
}

func TestFallbackQueueWithFlappingQuorum(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		random := rand.New(rand.NewPCG(*fallbackSeed, 0))
		var sending sync.WaitGroup
		defer sending.Wait()
		faults := 0
		for i := range 240 {
			name := deviceNodes[random.IntN(3)]
			lines := 1 + random.IntN(20)/19*15_000
			sending.Go(func() {
				err := s.send(name, fmt.Sprint("message", i), lines, "pager", "team", "slow")
				if reply := new(gosmtp.SMTPError); errors.As(err, &reply) || (err != nil && name != "n1") {
					s.t.Errorf("%s refused message %d: %v", name, i, err)
				}
			})
			time.Sleep(time.Duration(random.IntN(25)) * deviceLatency) // the fault may hit any step of the transaction
			switch fault := random.IntN(40); {
			case fault < 4:
				faults++
				s.isolate(name)
			case fault < 7:
				s.network.Heal()
			case fault < 9:
				s.locked(func() { s.defers = !s.defers })
			case fault < 10:
				faults++
				s.nodes["n1"].cutPower(50 * random.IntN(3))
				s.start("n1")
			}
			time.Sleep(300 * time.Millisecond)
		}
		sending.Wait()
		if found := s.violations(); len(found) > 0 {
			s.t.Error(found)
		}
		// Few messages are in flight, so most faults interrupt none.
		if found := s.duplicates(); len(found) > faults {
			s.t.Errorf("%d faults have caused %d duplicates: %v", faults, len(found), found)
		}
	})
}

// The partition begins at each step of a transaction, so the other nodes may commit and deliver a message that n1 then
// stores and delivers itself.
func TestFallbackDuringACommitRecordsTheDuplicate(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		var sending sync.WaitGroup
		for i := range 40 {
			sending.Go(func() {
				if err := s.send("n1", fmt.Sprint("message", i), 1+i%4/3*50_000, "pager"); err != nil {
					s.t.Errorf("message %d: %v", i, err)
				}
			})
			time.Sleep(deviceLatency / 2)
		}
		s.network.PartitionOneWay("n2", "n1")
		s.network.PartitionOneWay("n3", "n1")
		sending.Wait()
		time.Sleep(5 * time.Second)
		if found := s.violations(); len(found) > 0 {
			s.t.Error(found)
		}
		if len(s.duplicates()) == 0 {
			s.t.Error("the partition has caused no duplicate")
		}
		s.expectNoClaimOfARefusal()
	})
}

func TestRemovalWaitsForTheHandover(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		n1, others := s.nodes["n1"], s.nodes["n2"].cluster
		s.loseQuorum()
		s.must(s.send("n1", "last", 1, "held", "audited"))
		s.locked(func() { s.failsMark = true })
		s.network.Heal()
		s.await("the quorum", func() bool { return n1.queue.Ready() == nil })
		s.must(others.Remove(s.t.Context(), "n1", false))
		time.Sleep(30 * time.Second)
		if len(others.Map().Members) != 3 {
			s.t.Fatal("n1 has left with mail in its fallback queue")
		}
		s.locked(func() { s.failsMark = false })
		s.await("the removal", func() bool { return len(others.Map().Members) == 2 })
		n1.stop()
		delete(s.nodes, "n1")
		s.drain()
		s.expectReceivers("last", "archive audited held")
	})
}

// expectReceivers waits for a message to reach exactly the given users, and no others.
func (s *deviceSim) expectReceivers(subject, want string) {
	s.t.Helper()
	s.await(subject+" to reach "+want, func() bool { return len(s.receivers(subject)) >= len(want) })
	time.Sleep(5 * time.Second)
	if got := s.receivers(subject); got != want {
		s.t.Fatalf("%s reached %q, want %q", subject, got, want)
	}
}

// expectRefusal checks the reply that the device gets from n1, and that /readyz?fallback agrees.
func (s *deviceSim) expectRefusal(code int) {
	s.t.Helper()
	var reply *gosmtp.SMTPError
	if err := s.send("n1", "refused", 1, "pager"); !errors.As(err, &reply) || reply.Code != code || s.nodes["n1"].checkFallbackReady() == nil {
		s.t.Fatalf("got %v, want %d from a node that is not ready", err, code)
	}
}

func TestFallbackMailBecomesOrdinaryMail(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		ctx, n1, q := s.t.Context(), s.nodes["n1"], s.nodes["n2"].queue
		s.loseQuorum()
		s.must(n1.checkFallbackReady())
		s.must(s.send("n1", "complete", 1, "team"))
		s.must(s.send("n1", "mixed", 30_000, "audited", "held", "tracked", "unknown"))
		s.expectReceivers("mixed", "audited tracked")

		paths, err := fallback.ListFiles(n1.dataFS(), n1.startConfig.DataDir)
		if err != nil || len(paths) != 2 || len(n1.fallback.KeysInUse()) != 1 {
			s.t.Fatalf("got the files %q (%v) with the keys %v, want two with one key", paths, err, n1.fallback.KeysInUse())
		}
		for _, path := range paths {
			f, err := n1.dataFS().Open(path)
			s.must(err)
			stored, err := io.ReadAll(f)
			s.must(errors.Join(err, f.Close()))
			if strings.Contains(string(stored), deviceLine) {
				s.t.Errorf("%s is not encrypted", path)
			}
		}

		s.heal()
		s.expectReceivers("mixed", "archive audited tracked ups ups") // the success DSN and the bounce
		s.drain()
		s.expectReceivers("mixed", "archive audited held tracked ups ups")
		query, err := syntax.Parse("to:ann@else.example is:delivered", time.Now())
		s.must(err)
		if found, err := q.Search(ctx, query, "", 10); err != nil || len(found.Messages) != 1 {
			s.t.Errorf("the search found %+v, %v, want one message", found, err)
		}
		sums, err := q.MonthlyTotals(ctx, totals.Query{Month: totals.MonthOf(time.Now()), Applications: []string{"ups"}})
		s.must(err)
		if got := sums.Days[0]; got.Messages != 2 || got.Delivered != 4 || got.Failed != 1 {
			s.t.Errorf("the totals are %+v, want 2 messages, 4 deliveries and 1 failure", got)
		}
		events, err := q.ApplicationEvents(ctx, "ups", map[uint16]state.ApplicationCursor{}, time.Time{}, 100)
		s.must(err)
		var kinds []event.Kind
		for _, e := range events {
			if e.History[0].Event.(*event.Accepted).Subject == "complete" {
				kinds = append(kinds, e.History[e.Record].Event.Kind())
			}
		}
		if want := []event.Kind{event.KindAccepted, event.KindExpanded, event.KindClaimed, event.KindDelivered}; !slices.Equal(kinds, want) {
			s.t.Errorf("webhooks get %v, want %v", kinds, want)
		}
	})
}

func TestLoneNodeKeepsSuspensionsAndLimits(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		key := suspension.Key(suspension.SubjectDomain, "else.example")
		s.must(s.nodes["n2"].queue.SetEntry(s.t.Context(), key, "", time.Time{}))
		time.Sleep(time.Second)
		for _, p := range s.nodes {
			p.cutPower(0)
		}
		s.start("n1")
		s.must(s.send("n1", "suspended", 1, "pager"))
		s.expectReceivers("suspended", "")
		if err := s.nodes["n1"].queue.DeleteEntry(s.t.Context(), key, "ann", ""); !errors.Is(err, kv.ErrLocalOnly) {
			s.t.Fatalf("resuming returned %v", err)
		}
		s.expectReceivers("suspended", "pager")
		s.await("the alert about the fallback queue", func() bool {
			alerts, _ := s.nodes["n1"].webUI.Alerts()
			return slices.ContainsFunc(alerts, func(a api.Alert) bool { return a.Name == "QuorumtaFallbackQueueInUse" })
		})

		s.disks["n1"].LimitFreeSpace(1e6)
		s.expectRefusal(452)
		s.disks["n1"].RemoveSpaceLimit()

		s.nodes["n1"].stop()
		time.Sleep(73 * time.Hour)
		s.start("n1")
		s.expectRefusal(451)

		s.nodes["n1"].stop()
		s.must(s.disks["n1"].Remove(s.nodes["n1"].startConfig.DataDir + "/fallback/cluster.json"))
		s.start("n1")
		s.must(s.send("n1", "unknown suspensions", 1, "pager"))
		s.expectReceivers("unknown suspensions", "")
	})
}

// A lone node without saved decisions sends nothing, unless an earlier version has left its list of suspensions.
func TestLoneNodeObeysTheSuspensionsOfAnEarlierVersion(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		time.Sleep(time.Second)
		for _, p := range s.nodes {
			p.cutPower(0)
		}
		dir := s.nodes["n1"].startConfig.DataDir
		s.must(s.disks["n1"].Remove(dir + "/decisions"))
		s.start("n1")
		s.must(s.send("n1", "waiting", 1, "pager"))
		s.expectReceivers("waiting", "")

		s.nodes["n1"].stop()
		key := suspension.Key(suspension.SubjectDomain, "else.example")
		out, err := s.disks["n1"].Create(dir+"/fallback/cluster.json", vfs.WriteCategoryUnspecified)
		s.must(err)
		_, err = fmt.Fprintf(out, `{"contact":%[1]q,"notes":[{"Key":%[2]q,"Value":"","At":%[1]q,"Until":"0001-01-01T00:00:00Z","By":"ann","Why":""}]}`,
			time.Now().Format(time.RFC3339), key)
		s.must(errors.Join(err, out.Close()))
		s.start("n1")
		s.expectReceivers("waiting", "")
		if err := s.nodes["n1"].queue.DeleteEntry(s.t.Context(), key, "ann", ""); !errors.Is(err, kv.ErrLocalOnly) {
			s.t.Fatalf("resuming returned %v", err)
		}
		s.expectReceivers("waiting", "pager")
	})
}
