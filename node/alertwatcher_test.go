package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/health"
)

// TestPlannedAbsenceRaisesNoAlert checks that rolling restarts and joins raise no alert unless quorum is lost
// or the node stays down.
func TestPlannedAbsenceRaisesNoAlert(t *testing.T) {
	node := func(name string, alive, draining bool) health.NodeStatus {
		return health.NodeStatus{Name: name, Alive: alive, Draining: draining, Version: "v1", Boot: 1}
	}
	healthy, now := []health.NodeStatus{node("n1", true, false), node("n2", true, false)}, time.Now()
	for _, c := range []struct {
		name  string
		nodes []health.NodeStatus
		after time.Duration
		want  int
	}{
		{"it crashed", append(slices.Clone(healthy), node("n3", false, false)), 0, 1},
		{"it was stopped", append(slices.Clone(healthy), node("n3", false, true)), restartGrace - 1, 0},
		{"it was stopped, and stays away", append(slices.Clone(healthy), node("n3", false, true)), restartGrace, 1},
		{"it was never started", append(slices.Clone(healthy), health.NodeStatus{Name: "n3"}), 0, 0},
		{"it has joined, and is not started yet", append(slices.Clone(healthy), health.NodeStatus{Name: "n3", Version: "v1"}), restartGrace - 1, 0},
		{"it has joined, and stays away", append(slices.Clone(healthy), health.NodeStatus{Name: "n3", Version: "v1"}), restartGrace, 1},
		{"two were stopped, and mail waits", []health.NodeStatus{healthy[0], node("n2", false, true), node("n3", false, true)}, 0, 2},
	} {
		m := downSince{}
		m.alerts(c.nodes, nil, now)
		all := slices.DeleteFunc(m.alerts(c.nodes, nil, now.Add(c.after)), func(a api.Alert) bool { return a.Notice })
		if len(all) != c.want {
			t.Errorf("%s: %d alarms, want %d", c.name, len(all), c.want)
		}
		if m.alerts(healthy, nil, now); m["n2"] != (time.Time{}) {
			t.Errorf("%s: a node that has returned is still recorded as down", c.name)
		}
	}
}

// The alert for a dead node that is being removed must not suggest restarting it.
func TestAlertForLeavingNodeSuggestsNoRestart(t *testing.T) {
	nodes := []health.NodeStatus{{Name: "n1", Alive: true}, {Name: "n2", Alive: true}, {Name: "n3", Boot: 1, Leaving: true}}
	if all := (downSince{}).alerts(nodes, nil, time.Now()); len(all) != 1 || strings.Contains(all[0].Action, "Restart") {
		t.Errorf("alerts() = %+v, want one alert that does not suggest a restart", all)
	}
}

// With fewer replicas than nodes, a shard can lose its quorum although most nodes are up.
func TestAlertDoesNotClaimAFailoverForLeaderlessShards(t *testing.T) {
	nodes := []health.NodeStatus{{Name: "n1", Boot: 1}, {Name: "n2", Boot: 1}, {Name: "n3", Alive: true}, {Name: "n4", Alive: true}, {Name: "n5", Alive: true}}
	for leader, want := range map[string]string{"": "no leader", "n1": "no leader", "n3": "has moved"} {
		all := downSince{}.alerts(nodes, []health.ShardStatus{{ID: 1, Leader: leader}}, time.Now())
		if len(all) != 2 || !strings.Contains(all[0].Action, want) {
			t.Errorf("leader %q: alerts() = %+v, want two alerts that say %q", leader, all, want)
		}
	}
}

func TestAlertWarnsOfAShardWithoutASpareVoter(t *testing.T) {
	nodes := []health.NodeStatus{
		{Name: "n1", Boot: 1}, {Name: "n2", Alive: true}, {Name: "n3", Alive: true}, {Name: "n4", Alive: true}, {Name: "n5", Alive: true},
	}
	for replicas, want := range map[int]bool{3: true, 5: false} {
		shard := health.ShardStatus{ID: 1, Leader: "n2"}
		for _, n := range nodes[:replicas] {
			shard.Replicas = append(shard.Replicas, health.ReplicaStatus{Node: n.Name, Voter: true})
		}
		all := downSince{}.alerts(nodes, []health.ShardStatus{shard}, time.Now())
		if len(all) != 1 || strings.Contains(all[0].Action, "one more node") != want {
			t.Errorf("%d replicas: alerts() = %+v, want a warning about the next failure: %t", replicas, all, want)
		}
	}
}

// With fewer replicas than nodes, a shard can keep its quorum although most nodes are down.
func TestAlertClaimsAnOutageOnlyIfNoShardHasALeader(t *testing.T) {
	nodes := []health.NodeStatus{{Name: "n1", Boot: 1}, {Name: "n2", Boot: 1}, {Name: "n3", Boot: 1}, {Name: "n4", Alive: true}, {Name: "n5", Alive: true}}
	for leader, want := range map[string]bool{"": true, "n1": true, "n4": false} {
		all := downSince{}.alerts(nodes, []health.ShardStatus{{ID: 1}, {ID: 2, Leader: leader}}, time.Now())
		if len(all) != 3 || !all[0].Critical || strings.Contains(all[0].Action, "4xx") != want {
			t.Errorf("leader %q: alerts() = %+v, want three critical alerts that mention 4xx: %t", leader, all, want)
		}
	}
}

// A node that has restarted has never seen a member that stays dead, but knows that it is a voter.
func TestUnseenVoterRaisesAnAlertSoon(t *testing.T) {
	nodes := []health.NodeStatus{{Name: "n1", Alive: true, Boot: 1}, {Name: "n2", Alive: true, Boot: 1}, {Name: "n3"}}
	for _, voter := range []bool{true, false} {
		shards := []health.ShardStatus{{ID: 1, Leader: "n1", Replicas: []health.ReplicaStatus{{Node: "n3", Voter: voter}}}}
		down := downSince{}
		now := time.Now()
		if all := down.alerts(nodes, shards, now); len(all) != 1 || !all[0].Notice {
			t.Errorf("voter %t: alerts() = %+v at first, want one notice", voter, all)
		}
		if all := down.alerts(nodes, shards, now.Add(unseenVoterGrace)); len(all) != 1 || all[0].Notice == voter {
			t.Errorf("voter %t: alerts() = %+v, want an alert only for a voter", voter, all)
		}
	}
}
