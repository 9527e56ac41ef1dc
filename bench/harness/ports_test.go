package harness

import "testing"

// Reserved port ranges do not overlap, even before any node listens.
func TestPortRangesDoNotOverlap(t *testing.T) {
	used := map[int]bool{}
	for range 25 { // enough to make a collision likely, while leaving ranges for other tests
		c, err := reservePorts(3)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.reservation.Close() }()
		for i := range maxNodes + 1 {
			for hundred := range portBlocks {
				if port := c.base + i + 100*hundred; used[port] {
					t.Fatalf("port %d belongs to two clusters", port)
				} else {
					used[port] = true
				}
			}
		}
	}
	if _, err := reservePorts(maxNodes + 1); err == nil {
		t.Error("reservePorts(maxNodes+1) succeeded, want an error")
	}
}

func TestCloseReleasesPorts(t *testing.T) {
	var all []*Cluster
	for range 200 {
		c, _, err := planCluster(ClusterOptions{Nodes: 1})
		if err != nil {
			t.Fatalf("after %d clusters: %v", len(all), err)
		}
		c.Close()
		all = append(all, c)
	}
}
