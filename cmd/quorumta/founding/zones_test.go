package founding

import (
	"strings"
	"testing"

	"quorumta/cmd/quorumta/console"
	"quorumta/node/founding/setup"
)

func TestZonesOfNodes(t *testing.T) {
	for _, c := range []struct{ zones, want, err string }{
		{"", ",,", ""},
		{"fra", "fra,fra,fra", ""},
		{"fra n3=ber", "fra,fra,ber", ""},
		{"n1=fra n2=ber n3=w", "fra,ber,w", ""},
		{"n4=fra", "", "there is no node n4"},
		{"n1=", "", `"" is not a valid zone name`},
		{"main/street", "", "not a valid zone name"},
	} {
		nodes := setup.OnOneHost(3, "127.0.0.1", 7900)
		err := placeInZones(nodes, strings.Fields(c.zones))
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("--zone %s: %v", c.zones, err)
			}
			continue
		}
		if got := nodes[0].Zone + "," + nodes[1].Zone + "," + nodes[2].Zone; err != nil || got != c.want {
			t.Errorf("--zone %s: %s, %v", c.zones, got, err)
		}
	}
	if _, err := singleNodeZone([]string{"a", "b"}); err == nil {
		t.Error("one node is in two zones")
	}
}

// A witness joins a cluster, and this machine's own node is not founded in its place. With that
// postmaster none could be.
func TestAWitnessFoundsNothing(t *testing.T) {
	c := Command{Postmaster: "no address", Joining: Joining{Witness: true}}
	if err := c.Run(t.Context(), console.Streams{}); err == nil || !strings.Contains(err.Error(), "--witness is for a node that joins") {
		t.Error(err)
	}
}
