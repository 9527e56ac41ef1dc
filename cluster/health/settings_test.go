package health_test

import (
	"fmt"
	"testing"

	"quorumta/cluster/health"
)

func TestDifferencesIgnoreDeadAndOlderMembers(t *testing.T) {
	has := func(name, acknowledge string) health.NodeStatus {
		return health.NodeStatus{Name: name, Alive: true, SharedSettings: map[string]string{"cluster.acknowledge": acknowledge, "cluster.heartbeat": "2s"}}
	}
	dead := has("n4", "majority")
	dead.Alive = false
	for _, c := range []struct {
		want  string
		nodes []health.NodeStatus
	}{
		{"[]", []health.NodeStatus{has("n1", "zones"), has("n2", "zones"), dead, {Name: "older", Alive: true}}},
		{"[{cluster.acknowledge [{zones [n2 n3]} {majority [n1]}]}]", []health.NodeStatus{has("n1", "majority"), has("n2", "zones"), has("n3", "zones")}},
	} {
		got := health.SettingDifferences(c.nodes)
		var plain []any
		for _, d := range got {
			plain = append(plain, struct {
				Setting string
				Values  []health.SettingValue
			}(d))
		}
		if fmt.Sprint(plain) != c.want {
			t.Errorf("Differences() = %v, want %s", plain, c.want)
		}
		if len(got) > 0 && got[0].String() != "zones (n2, n3), majority (n1)" {
			t.Errorf("String() = %s, want zones (n2, n3), majority (n1)", got[0])
		}
	}
}
