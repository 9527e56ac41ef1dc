package group

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

// connectPromises serves Options.Promises over the replica's port.
func (b *testReplica) connectPromises() {
	const method = "test.promises"
	b.port.Handle(method, func(_ context.Context, _ string, request []byte) ([]byte, error) {
		p, err := b.g.Promises(binary.BigEndian.Uint64(request))
		if err != nil {
			return nil, err
		}
		return json.Marshal(p)
	})
	b.o.Promises = func(ctx context.Context, voter raft.ServerID, term uint64) (p Promises, err error) {
		name, _, _ := strings.Cut(string(voter), "/")
		response, err := b.port.Call(ctx, name, method, binary.BigEndian.AppendUint64(nil, term))
		if err != nil {
			return p, err
		}
		return p, json.Unmarshal(response, &p)
	}
}

// without returns all replicas but one.
func without(all []*testReplica, b *testReplica) []*testReplica {
	return slices.DeleteFunc(slices.Clone(all), func(other *testReplica) bool { return other == b })
}

// timeFailover returns the virtual time until one of the rest may propose, and until it may deliver. It fails
// the test if old may still deliver by then.
func timeFailover(t *testing.T, old *testReplica, rest []*testReplica) (proposes, delivers time.Duration) {
	t.Helper()
	start := time.Now()
	wait(t, "a leader that may propose", func() bool {
		return slices.ContainsFunc(rest, func(b *testReplica) bool { return b.g.MayPropose() })
	})
	proposes = time.Since(start)
	leader(t, rest)
	if _, ok := old.g.Term(); ok {
		t.Errorf("Term() is valid on both %s and its successor", old.name)
	}
	return proposes, time.Since(start)
}

// A new leader commits entries long before the lease of a failed one has ended, but delivers only afterward
// (PROTOCOL 26).
func TestFailedLeaderIsReplacedBeforeItsLeaseEnds(t *testing.T) {
	for _, test := range []struct {
		name     string
		fail     func(*sim.Network, *testPeers, *testReplica)
		proposes time.Duration
	}{
		{"killed", func(net *sim.Network, g *testPeers, b *testReplica) { g.kill(net, b, 2) }, 150 * time.Millisecond},
		{"paused", func(net *sim.Network, _ *testPeers, b *testReplica) { net.Pause(b.name) }, 750 * time.Millisecond},
		{"partitioned", func(net *sim.Network, g *testPeers, b *testReplica) {
			for _, other := range without(g.all, b) {
				net.Partition(b.name, other.name)
			}
		}, 750 * time.Millisecond},
	} {
		t.Run(test.name, func(t *testing.T) {
			withPeers(t, func(t *testing.T, net *sim.Network, g *testPeers) {
				first := leader(t, g.all)
				time.Sleep(3 * time.Second)
				test.fail(net, g, first)
				proposes, delivers := timeFailover(t, first, without(g.all, first))
				if proposes > test.proposes || delivers < 700*time.Millisecond || delivers > 950*time.Millisecond {
					t.Errorf("the successor proposes after %v and delivers after %v, want at most %v, and 700 to 950 ms", proposes, delivers, test.proposes)
				}
				net.Resume(first.name)
				net.Heal()
			})
		})
	}
}

// A leader that is alive but wrongly suspected keeps its lease, and its successor waits for it.
func TestWrongSuspicionLeavesOneExclusiveLeader(t *testing.T) {
	inBubble(t, 5, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		time.Sleep(3 * time.Second)
		rest := without(all, first)
		for _, b := range rest {
			net.Partition(first.name, b.name)
		}
		// Two leaders in a row take over, so the second has never been told about the lease.
		for _, b := range rest[:2] {
			r, err := b.g.replica()
			if err == nil {
				err = r.transport.Campaign(t.Context(), r.raft.CurrentTerm())
			}
			if err != nil {
				t.Fatal(err)
			}
			wait(t, b.name+" may propose", b.g.MayPropose)
			if err := b.g.RemoveServer(t.Context(), first.o.Self); !errors.Is(err, ErrNotLeader) {
				t.Errorf("RemoveServer() during an earlier lease = %v, want ErrNotLeader", err)
			}
			time.Sleep(50 * time.Millisecond) // the next candidate needs the whole log
		}
		if _, ok := first.g.Term(); !ok {
			t.Fatal("the first lease has already ended, so the test shows nothing")
		}
		timeFailover(t, first, rest)
		net.Heal()
	})
}

// A leader that hands over ends its own lease, so its successor does not wait.
func TestTransferDoesNotWaitForTheLease(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		time.Sleep(3 * time.Second)
		rest := without(all, first)
		if err := first.g.Transfer(t.Context(), rest[0].o.Self); err != nil {
			t.Fatal(err)
		}
		if _, delivers := timeFailover(t, first, rest); delivers > 100*time.Millisecond {
			t.Errorf("the successor delivers after %v, want at most 100 ms", delivers)
		}
	})
}

// Stalls of 300 ms, on the leader or on all nodes, and a follower that alone loses contact cause no election,
// even with 40 ms between the nodes.
func TestShortStallsCauseNoElection(t *testing.T) {
	for _, latency := range []time.Duration{0, 40 * time.Millisecond} {
		inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
			setLatencyWithJitter(net, all, latency, 0)
			for _, b := range all {
				b.run()
			}
			first := leader(t, all)
			before := countLeaderships(all)
			for round := range 40 {
				stalled := [][]*testReplica{{first}, all}[round%2]
				time.Sleep(time.Second + time.Duration(round)*7*time.Millisecond)
				for _, b := range stalled {
					net.Pause(b.name)
				}
				time.Sleep(300 * time.Millisecond)
				for _, b := range stalled {
					net.Resume(b.name)
				}
			}
			time.Sleep(time.Second)
			net.Partition(first.name, without(all, first)[0].name)
			time.Sleep(5 * time.Second)
			net.Heal()
			time.Sleep(5 * time.Second)
			if got := countLeaderships(all) - before; got != 0 {
				t.Errorf("with a latency of %v, elections = %d, want 0", latency, got)
			}
		})
	}
}

// A replica that has just been opened may have acknowledged any leader before.
func TestReopenedReplicaReportsUnknownPromises(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		all[0].run()
		time.Sleep(100 * time.Millisecond)
		p, err := all[0].g.Promises(1)
		if want := 900 * time.Millisecond; err != nil || p.Remaining[""] < want {
			t.Errorf("Promises() = %+v, %v; want at least %v for an unknown leader", p, err, want)
		}
	})
}

// The wait ends when the promises of the quickest majority have expired.
func TestLeasesEnd(t *testing.T) {
	start := time.Unix(0, 0)
	report := func(final bool, leader raft.ServerID, remaining time.Duration) promiseReport {
		return promiseReport{Promises{Final: final, Remaining: map[raft.ServerID]time.Duration{leader: remaining}}, start}
	}
	type reports = map[raft.ServerID]promiseReport
	for name, test := range map[string]struct {
		reports reports
		want    time.Duration // negative if unknown
	}{
		"a minority":               {reports{"b": report(true, "a", 5)}, -1},
		"a voter in an older term": {reports{"b": report(true, "a", 5), "c": report(false, "a", 7)}, -1},
		"a majority":               {reports{"b": report(true, "a", 5), "c": report(true, "a", 7)}, 7},
		"the old leader responds":  {reports{"a": report(false, "", 0), "b": report(true, "a", 5), "c": report(true, "a", 7)}, 0},
		"a restarted voter":        {reports{"a": report(false, "", 0), "b": report(true, "a", 5), "c": report(true, "", 9)}, 9},
		"which is not needed":      {reports{"a": report(true, "", 0), "b": report(true, "a", 5), "c": report(true, "", 9)}, 0},
	} {
		if end, known := leasesEnd(test.reports, 3); known != (test.want >= 0) || known && end.Sub(start) != test.want {
			t.Errorf("%s: leasesEnd() = %v, %v; want %v", name, end.Sub(start), known, test.want)
		}
	}
}
