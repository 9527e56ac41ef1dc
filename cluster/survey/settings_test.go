package survey_test

import (
	"fmt"
	"testing"

	"quorumta/cluster/survey"
)

func TestDifferencesIgnoreDeadAndOlderMembers(t *testing.T) {
	has := func(name, acknowledge string) survey.Node {
		return survey.Node{Name: name, Alive: true, Alike: map[string]string{"cluster.acknowledge": acknowledge, "cluster.heartbeat": "2s"}}
	}
	dead := has("n4", "majority")
	dead.Alive = false
	for _, c := range []struct {
		want  string
		nodes []survey.Node
	}{
		{"[]", []survey.Node{has("n1", "zones"), has("n2", "zones"), dead, {Name: "older", Alive: true}}},
		{"[{cluster.acknowledge [{zones [n2 n3]} {majority [n1]}]}]", []survey.Node{has("n1", "majority"), has("n2", "zones"), has("n3", "zones")}},
	} {
		got := survey.Differences(c.nodes)
		var plain []any
		for _, d := range got {
			plain = append(plain, struct {
				Setting string
				Values  []survey.Value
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
