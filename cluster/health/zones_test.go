package health_test

import (
	"fmt"
	"testing"

	"quorumta/cluster/control"
	"quorumta/cluster/health"
)

// The cluster has two data centers with two nodes each, a fifth node elsewhere, and one without a zone.
func TestZonesReportsEffectOfLosingEachZone(t *testing.T) {
	var members []control.Member
	for i, zone := range []string{"a", "a", "b", "b", "w", ""} {
		members = append(members, control.Member{Name: fmt.Sprint("n", i+1), Zone: zone})
	}
	shards := []control.Shard{
		{ID: 1, Replicas: []string{"n1/i", "n3/i", "n5/i"}},
		{ID: 2, Replicas: []string{"n1/i", "n2/i", "n4/i"}},
	}
	for _, c := range []struct {
		dead   string
		across bool
		want   string
	}{
		{"", false, "[{a [n1 n2] [2] []} {b [n3 n4] [] []} {w [n5] [] []}]"},
		{"", true, "[{a [n1 n2] [2] []} {b [n3 n4] [] [2]} {w [n5] [] []}]"},
		{"n5", false, "[{a [n1 n2] [1 2] []} {b [n3 n4] [1] []} {w [n5] [] []}]"},
	} {
		alive := func(name string) bool { return name != c.dead }
		if got := fmt.Sprint(health.ZoneStatuses(members, alive, shards, c.across)); got != c.want {
			t.Errorf("with %q down, Zones() = %s, want %s", c.dead, got, c.want)
		}
	}
}
