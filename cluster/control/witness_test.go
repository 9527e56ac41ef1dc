package control_test

import (
	"slices"
	"strings"
	"testing"

	"quorumta/cluster/control"
	"quorumta/internal/formatversion"
)

// A witness gets a replica only if the shard could not otherwise survive the loss of a member or zone. Members
// are written as name/zone, and v and w are witnesses.
func TestWitnessIsPlacedOnlyWhereNeeded(t *testing.T) {
	for _, c := range []struct {
		members     string
		replication int
		want        string // the zones of each shard's replicas, with w for a witness
	}{
		{"a b w", 3, "- - w"},
		{"a b c w", 3, "- - -"},
		{"a b c d w", 5, "- - - - w"},
		{"a w", 3, "-"},
		{"a b v w", 3, "- - w"},
		{"a/x b/y w/z", 3, "w x y"},
		{"a/x b/x c/y d/y w/z", 3, "w x y"},
		{"a/x b/x c/y w/z", 3, "w x y"},
		{"a/x b/x c/y d/y w/z", 5, "w x x y y"},
		{"a/x b/y c/z w/z", 3, "x y z"},
		{"a/x b/x c/x w/x", 3, "x x x"},
	} {
		var members, witnesses []control.Member
		for word := range strings.FieldsSeq(c.members) {
			name, zone, _ := strings.Cut(word, "/")
			x := control.Member{Name: name, Incarnation: "i", Address: name + ":1", MaxFormatVersion: formatversion.Released, Zone: zone, Witness: name >= "v"}
			if x.Witness {
				witnesses = append(witnesses, x)
			} else {
				members = append(members, x)
			}
		}
		first := control.Bootstrap(members, c.replication, 0)
		m := applyDecision(t, control.Map{}, []control.Event{{Kind: control.Bootstrapped, Map: &first}}, nil)
		for _, x := range members {
			events, err := m.Announce(x)
			m = applyDecision(t, m, events, err)
		}
		for _, x := range witnesses {
			events, err := m.Join(x, func(string) bool { return false })
			m = applyDecision(t, m, events, err)
		}
		for rounds := 0; ; rounds++ {
			events := control.NextEvents(m, settled(m))
			if len(events) == 0 {
				break
			}
			if rounds > 200 {
				t.Fatalf("%s: placement does not converge; Next() = %+v", c.members, events)
			}
			m = applyDecision(t, m, events, nil)
		}
		if len(m.Shards) != len(members) {
			t.Errorf("%s: got %d shards, want one per full member", c.members, len(m.Shards))
		}
		for _, s := range m.Shards {
			var places []string
			for _, id := range s.Replicas {
				x, _ := m.Member(control.NameOf(id))
				place := x.Zone
				if place == "" {
					place = "-"
				}
				if x.Witness {
					place = "w"
				}
				places = append(places, place)
			}
			slices.Sort(places)
			if got := strings.Join(places, " "); got != c.want {
				t.Errorf("%s, %d replicas: shard %d is on %v in the zones %q, want %q", c.members, c.replication, s.ID, s.Replicas, got, c.want)
			}
			if leader := m.PreferredLeaders()[s.ID]; leader == "" || leader >= "v" {
				t.Errorf("%s: PreferredLeaders()[%d] = %q, want a full member", c.members, s.ID, leader)
			}
		}
	}
}
