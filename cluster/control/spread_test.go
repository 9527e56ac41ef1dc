package control_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"quorumta/cluster/control"
)

// settled returns the facts of a cluster whose members are all alive and match the map.
func settled(m control.Map) control.ObservedState {
	yes := func(string) bool { return true }
	f := control.ObservedState{Alive: yes, AcceptsMail: yes, Groups: map[control.ShardID]control.Report{}}
	for _, s := range m.Groups() {
		f.Groups[s.ID] = control.Report{Voters: s.Replicas, Settled: true, MapVersion: m.Version}
	}
	return f
}

// leastCrowded returns the lowest ZoneImbalance value of any n members.
func leastCrowded(m control.Map, n int) int {
	lowest := 1 << 30
	for set := range 1 << len(m.Members) {
		var ids []string
		for i, x := range m.Members {
			if set>>i&1 == 1 {
				ids = append(ids, x.RaftID())
			}
		}
		if len(ids) == n {
			lowest = min(lowest, m.ZoneImbalance(ids))
		}
	}
	return lowest
}

// For any members and zones, even if the zones are announced later, every group reaches the best spread, one
// replica at a time.
func TestReplicasAreSpreadOverZones(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var members []control.Member
		for i := range 1 + rng.IntN(8) {
			name := fmt.Sprint("n", i)
			members = append(members, control.Member{Name: name, Incarnation: "i", Address: name + ":1", MaxFormatVersion: 7})
		}
		first := control.Bootstrap(members, []int{1, 3, 5}[rng.IntN(3)], 0)
		m := applyDecision(t, control.Map{}, []control.Event{{Kind: control.Bootstrapped, Map: &first}}, nil)
		for _, x := range members {
			x.Zone = []string{"", "a", "a", "b", "b", "c"}[rng.IntN(6)]
			events, err := m.Announce(x)
			m = applyDecision(t, m, events, err)
		}
		if rng.IntN(2) == 0 {
			events, err := m.SetShardCount(1 + rng.IntN(12))
			m = applyDecision(t, m, events, err)
		}
		for rounds := 0; ; rounds++ {
			events := control.NextEvents(m, settled(m))
			if len(events) == 0 {
				break
			}
			if rounds > 200 {
				t.Fatalf("seed %d: placement does not converge; Next() = %+v", seed, events)
			}
			moves := 0
			for _, e := range events {
				if s, _ := m.Shard(e.Shard); e.Kind == control.Assigned {
					if moves++; moves > 1 || staying(s.Replicas, e.Replicas) < len(s.Replicas)-1 {
						t.Errorf("seed %d: %v became %v in move %d of one round, want one move of one replica", seed, s.Replicas, e.Replicas, moves)
					}
				}
			}
			m = applyDecision(t, m, events, nil)
		}
		for _, s := range m.Groups() {
			if got, best := m.ZoneImbalance(s.Replicas), leastCrowded(m, len(s.Replicas)); got != best {
				t.Errorf("seed %d: group %d is on %v with ZoneImbalance() = %d, want %d; members: %+v", seed, s.ID, s.Replicas, got, best, m.Members)
			}
		}
	}
}

func staying(before, after []string) (n int) {
	for _, id := range before {
		if slices.Contains(after, id) {
			n++
		}
	}
	return n
}
