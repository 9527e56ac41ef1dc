package initcmd

import (
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/node/setup"
)

func TestZoneFlagsAssignNodesToZones(t *testing.T) {
	for _, c := range []struct{ zones, want, err string }{
		{"", ",,", ""},
		{"fra", "fra,fra,fra", ""},
		{"fra n3=ber", "fra,fra,ber", ""},
		{"n1=fra n2=ber n3=w", "fra,ber,w", ""},
		{"n4=fra", "", "there is no node n4"},
		{"n1=", "", `"" is not a valid zone name`},
		{"main/street", "", "not a valid zone name"},
	} {
		nodes := setup.PlanNodesOnOneHost(3, "127.0.0.1", 7900)
		err := placeInZones(nodes, strings.Fields(c.zones))
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("placeInZones(%q) = %v, want an error containing %q", c.zones, err, c.err)
			}
			continue
		}
		if got := nodes[0].Zone + "," + nodes[1].Zone + "," + nodes[2].Zone; err != nil || got != c.want {
			t.Errorf("placeInZones(%q) = %v with zones %s, want %s", c.zones, err, got, c.want)
		}
	}
	if _, err := singleNodeZone([]string{"a", "b"}); err == nil {
		t.Error("singleNodeZone() with two zones succeeded, want an error")
	}
}

// --witness without --join must fail instead of setting up the local node. The invalid postmaster ensures that
// nothing is written even if that check is broken.
func TestWitnessRequiresJoin(t *testing.T) {
	c := Command{Postmaster: "no address", Witness: true}
	if err := c.Run(t.Context(), cli.Streams{}); err == nil || !strings.Contains(err.Error(), "--witness is for a node that joins") {
		t.Errorf("Run() = %v, want an error about --witness", err)
	}
}
