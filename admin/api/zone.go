package api

import "fmt"

// Zone is a value of cluster.zone, with the current impact of losing that zone.
type Zone struct {
	Name  string   `json:"name"`
	Nodes []string `json:"nodes"`
	// Stopped lists the shards that would lose quorum. Rejecting lists those that would accept no new mail
	// because it must be stored in two zones.
	Stopped   []uint16 `json:"stopped"`
	Rejecting []uint16 `json:"refusing"`
}

// LossImpact describes the effect on mail of losing the zone, in a cluster with the given number of shards.
func (z Zone) LossImpact(shards int) string {
	stopped := len(z.Stopped)
	rejecting := len(z.Rejecting)
	switch {
	case stopped == 0 && rejecting == 0:
		return "mail keeps flowing"
	case stopped == shards:
		return "no shard has a quorum, so no mail is accepted or delivered"
	case stopped == 0 && rejecting == shards:
		return "queued mail is delivered, but no new mail is accepted because it must be stored in two zones"
	case stopped == 0:
		return fmt.Sprintf("mail keeps flowing, but %d of %d shards accept no new mail because it must be stored in two zones", rejecting, shards)
	case stopped+rejecting == shards && rejecting > 0:
		return fmt.Sprintf("%d of %d shards have no quorum, and the others accept no new mail because it must be stored in two zones", stopped, shards)
	}
	return fmt.Sprintf("%d of %d shards have no quorum; their queued mail is delayed, and the other shards accept new mail", stopped, shards)
}
