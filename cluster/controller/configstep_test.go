package controller

import (
	"slices"
	"strings"
	"testing"
)

// A configuration is written as a list of names, with non-voters in parentheses.
func TestNextChoosesOneSafeStep(t *testing.T) {
	for _, c := range []struct {
		name            string
		servers, wanted string
		dead, behind    string
		self            string
		want            ConfigStep
	}{
		{"nothing to do", "a b c", "a b c", "", "", "a", ConfigStep{}},
		{"one is missing", "a b", "a b c", "", "", "a", ConfigStep{StepAddNonvoter, "c"}},
		{"it is not there yet", "a b", "a b c", "c", "", "a", ConfigStep{}},
		{"it has the log", "a b (c)", "a b c", "", "", "a", ConfigStep{StepAddVoter, "c"}},
		{"it has not", "a b (c)", "a b c", "", "c", "a", ConfigStep{}},
		{"its vote would take the majority", "a b c (d)", "a b d", "b c", "", "a", ConfigStep{}},
		{"one voter more, one dead", "a b c (d)", "a b d", "c", "", "a", ConfigStep{StepAddVoter, "d"}},
		{"then the dead one goes", "a b c d", "a b d", "c", "", "a", ConfigStep{StepRemove, "c"}},
		{"a non-voter that is not wanted goes first", "a b (x)", "a b c", "", "", "a", ConfigStep{StepRemove, "x"}},
		{"a live one stays until its heir votes", "a b c", "a b d", "d", "", "a", ConfigStep{}},
		{"a dead one need not", "a b c", "a b d", "c d", "", "a", ConfigStep{StepRemove, "c"}},
		{"not where the rest has no majority", "a b c d", "a b d", "b d", "", "a", ConfigStep{}},
		{"the leader hands over before it goes", "a b c", "b c", "", "", "a", ConfigStep{StepTransfer, "b"}},
		{"to one that has the log", "a b c", "b c", "", "b", "a", ConfigStep{StepTransfer, "c"}},
		{"the others go before the leader", "a b c d", "c d", "", "", "a", ConfigStep{StepRemove, "b"}},
		{"a member that has lost its data starts again", "a b lost", "a b lost", "lost", "", "a", ConfigStep{StepRemove, "lost"}},
		{"where the others are a majority", "a b lost", "a b lost", "b lost", "", "a", ConfigStep{}},
		{"and not before it has deleted what it had", "a b", "a b lost", "lost", "", "a", ConfigStep{}},
		{"two become one", "a b", "b", "", "", "b", ConfigStep{StepRemove, "a"}},
		{"but not when that one is dead", "a b", "b", "b", "", "a", ConfigStep{}},
	} {
		var servers []ConfigServer
		for word := range strings.FieldsSeq(c.servers) {
			id := strings.Trim(word, "()")
			servers = append(servers, ConfigServer{ID: id, Voter: id == word})
		}
		live := func(id string) bool { return !slices.Contains(strings.Fields(c.dead), id) }
		got := NextConfigStep(servers, strings.Fields(c.wanted), ReplicaObservation{Self: c.self, Live: live, CaughtUp: func(id string) bool {
			return live(id) && !slices.Contains(strings.Fields(c.behind), id)
		}, Lost: func(id string) bool { return id == "lost" }})
		if got != c.want {
			t.Errorf("%s: Next() = %+v, want %+v", c.name, got, c.want)
		}
	}
}
