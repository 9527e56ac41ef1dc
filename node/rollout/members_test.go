package rollout

import (
	"strings"
	"testing"

	"quorumta/cluster/control"
	"quorumta/config"
)

func TestMemberListFollowsTheCluster(t *testing.T) {
	// A member is NAME/INCARNATION/ADDRESS.
	mapOf := func(members string) (m control.Map) {
		for member := range strings.FieldsSeq(members) {
			parts := strings.Split(member, "/")
			m.Members = append(m.Members, control.Member{Name: parts[0], Incarnation: parts[1], Address: parts[2]})
		}
		return m
	}
	for _, x := range []struct{ name, configured, previous, next, want string }{
		{"join", "n1//a", "n1/1/a", "n1/1/a n2/1/b", "n1//a n2//b"},
		{"join while down", "n1//a", "", "n1/1/a n2/1/b", "n1//a n2//b"},
		{"replacement elsewhere", "n1//a n2//b", "n1/1/a n2/1/b", "n1/1/a n2/2/c", "n1//a n2//c"},
		{"removal", "n1//a n2//b", "n1/1/a n2/1/b", "n1/1/a", "n1//a"},
		{"recovery", "n1//a n2//b", "", "n1/2/a", "n1//a n2//b"},
		{"new name at an old address", "n1//a n2//b", "n1/2/a", "n1/2/a n3/1/b", "n1//a n3//b"},
		{"prepared addresses", "n1//x n2//y", "n1/1/a n2/1/b", "n1/1/a n2/2/b", "n1//x n2//y"},
	} {
		got := config.FormatMembers(updatedMembers(mapOf(x.configured).Addresses(), "n1", mapOf(x.previous), mapOf(x.next)))
		if want := config.FormatMembers(mapOf(x.want).Addresses()); got != want {
			t.Errorf("%s: members = %s, want %s", x.name, got, want)
		}
	}
}
