package api

import "fmt"

// Zone is one of cluster.zone, and what its loss would cost as things are.
type Zone struct {
	Name  string   `json:"name"`
	Nodes []string `json:"nodes"`
	// Stopped are the shards that would have no majority, Refusing those that would take
	// nothing new, because it has to be in two zones.
	Stopped  []uint16 `json:"stopped"`
	Refusing []uint16 `json:"refusing"`
}

// Without says what becomes of mail when the zone is lost, in a cluster of so many shards.
func (z Zone) Without(shards int) string {
	stopped, refusing := len(z.Stopped), len(z.Refusing)
	switch {
	case stopped == 0 && refusing == 0:
		return "mail keeps flowing"
	case stopped == shards:
		return "no shard has a quorum, so no mail is accepted or delivered"
	case stopped == 0 && refusing == shards:
		return "queued mail is delivered, but no new mail is accepted because it must be stored in two zones"
	case stopped == 0:
		return fmt.Sprintf("mail keeps flowing, but %d of %d shards accept no new mail because it must be stored in two zones", refusing, shards)
	case stopped+refusing == shards && refusing > 0:
		return fmt.Sprintf("%d of %d shards have no quorum, and the others accept no new mail because it must be stored in two zones", stopped, shards)
	}
	return fmt.Sprintf("%d of %d shards have no quorum; their queued mail is delayed, and the other shards accept new mail", stopped, shards)
}
