package group

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/test/sim"
)

// setLatencyWithJitter delays all traffic by way, plus a random amount up to jitter.
func setLatencyWithJitter(net *sim.Network, all []*testReplica, delay, jitter time.Duration) {
	for _, b := range all {
		random := rand.New(rand.NewPCG(1, uint64(delay)))
		net.Delay(b.name, func(sim.Sent) time.Duration { return delay + time.Duration(random.Int64N(int64(jitter)+1)) })
	}
}

// countLeaderships returns the total number of LeadershipAcquired calls on all replicas.
func countLeaderships(all []*testReplica) (count int) {
	for _, b := range all {
		b.machine.mu.Lock()
		count += len(b.machine.terms)
		b.machine.mu.Unlock()
	}
	return count
}

// allHaveTimeout reports whether every replica has the given heartbeat timeout.
func allHaveTimeout(all []*testReplica, want time.Duration) bool {
	for _, b := range all {
		if b.g.Status().Heartbeat != want {
			return false
		}
	}
	return true
}

// Replicas that are 100 ms apart elect one leader and keep it, without any configuration. Their timeouts grow
// and shrink with the round-trip time.
func TestFarReplicasKeepTheirLeader(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		setLatencyWithJitter(net, all, 100*time.Millisecond, 10*time.Millisecond)
		for _, b := range all {
			b.run()
		}
		at := leader(t, all)
		wait(t, "patience for 200 ms", func() bool { return allHaveTimeout(all, 2*time.Second) })
		lapsed := 0
		for range 3000 {
			time.Sleep(100 * time.Millisecond)
			if _, ok := at.g.Term(); !ok {
				lapsed++
			}
		}
		if n := countLeaderships(all); n != 1 || lapsed > 0 {
			t.Errorf("%d leaderships in five minutes, and the lease of %s was invalid in %d of 3000 checks, want 1 and 0", n, at.name, lapsed)
		}
		net.Heal()
		time.Sleep(2 * time.Minute)
		if !allHaveTimeout(all, time.Second) {
			t.Error("the heartbeat timeout did not return to 1s after the latency dropped")
		}
		if n := countLeaderships(all); n != 1 {
			t.Errorf("%d leaderships, want 1", n)
		}
	})
}

// No two replicas ever have a valid lease at once, whatever the changes in latency, partitions and restarts.
func TestNoTwoLeasesRun(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		leader(t, all)
		var done atomic.Bool
		var looking sync.WaitGroup
		looking.Go(func() {
			for !done.Load() {
				var holds []string
				for _, b := range all {
					if _, ok := b.g.Term(); ok {
						holds = append(holds, b.name)
					}
				}
				if len(holds) > 1 {
					t.Errorf("the leases of %v are valid at the same time", holds)
					return
				}
				time.Sleep(2 * time.Millisecond)
			}
		})
		random := rand.New(rand.NewPCG(7, 7))
		longest := time.Duration(0)
		for round := range 60 {
			setLatencyWithJitter(net, all, time.Duration(random.IntN(250))*time.Millisecond, 20*time.Millisecond)
			time.Sleep(time.Duration(2000+random.IntN(6000)) * time.Millisecond)
			at := leader(t, all)
			longest = max(longest, at.g.Status().Heartbeat)
			if round%4 == 3 {
				continue // no partition in this round
			}
			for _, b := range all {
				if b != at && round%4 != 0 {
					net.Partition(at.name, b.name)
				} else if b != at { // drop only the traffic from the leader
					net.PartitionOneWay(at.name, b.name)
				}
			}
			// The others have low latency, and would elect a new leader at once.
			for _, b := range all {
				net.Delay(b.name, func(sim.Sent) time.Duration { return time.Millisecond })
				if b != at && round%4 == 2 {
					b.g.Reopen("the test wants to know what it remembers")
				}
			}
			time.Sleep(time.Duration(4000+random.IntN(6000)) * time.Millisecond)
			net.Heal()
		}
		done.Store(true)
		looking.Wait()
		if longest < 3*time.Second {
			t.Errorf("the longest timeout was %s, want at least 3s for a meaningful test", longest)
		}
	})
}

// A leader tolerates silence for 80% of the agreed timeout, not only of the initial 1 s (PROTOCOL 27).
func TestLeaderToleratesSilenceUpToAgreedTimeout(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		setLatencyWithJitter(net, all, 200*time.Millisecond, 0)
		for _, b := range all {
			b.run()
		}
		at := leader(t, all)
		wait(t, "patience for 400 ms", func() bool { return allHaveTimeout(all, 5*time.Second) })
		time.Sleep(5 * time.Second)
		for _, b := range without(all, at) {
			if r, err := b.g.replica(); err != nil || r.raft.ReloadableConfig().HeartbeatTimeout != 5*time.Second {
				t.Errorf("Raft on %s does not use the timeout that was promised (error: %v)", b.name, err)
			}
		}
		for range 5 {
			for _, b := range all {
				if b != at {
					net.Partition(at.name, b.name)
				}
			}
			time.Sleep(2500 * time.Millisecond)
			if _, ok := at.g.Term(); !ok {
				t.Error("the lease expired within 2.5s, want it to last 4s")
			}
			net.Heal()
			setLatencyWithJitter(net, all, 200*time.Millisecond, 0)
			time.Sleep(10 * time.Second)
		}
		if n := countLeaderships(all); n != 1 {
			t.Errorf("%d leaderships, want 1", n)
		}
	})
}
