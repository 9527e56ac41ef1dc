package api

import (
	"fmt"
	"slices"
)

// maxLagEntries is how many entries a replica may lack and still count as up to date.
const maxLagEntries = 1000

// IsCaughtUp reports whether the replica is current enough to take over the shard immediately.
func (r Replica) IsCaughtUp(sh *Shard) bool { return r.Applied+maxLagEntries >= sh.Applied }

// StopImpact returns why stopping node would delay mail, or "" if it would not. Each shard must keep a quorum of
// live, up-to-date replicas, one with the encryption keys, and a second zone if new mail must be stored in two.
func (s *Status) StopImpact(node string) string {
	alive := map[string]bool{}
	for _, other := range s.Nodes {
		alive[other.Name] = other.Alive && !other.Draining && other.Name != node
	}
	if reason := s.keyImpact(node, alive); reason != "" {
		return reason
	}
	for _, shard := range append([]Shard{s.Control}, s.Shards...) {
		voters := 0
		remaining := 0
		hasReplica := false
		for _, r := range shard.Replicas {
			if !r.Voter {
				continue
			}
			voters++
			hasReplica = hasReplica || r.Node == node
			if alive[r.Node] && r.IsCaughtUp(&shard) {
				remaining++
			}
		}
		if hasReplica && remaining <= voters/2 {
			if len(s.Nodes) == 1 {
				return "it is the only node"
			}
			if shard.ID == 0 {
				return "the remaining nodes would have no quorum"
			}
			return fmt.Sprintf("shard %d would have no quorum", shard.ID)
		}
		if hasReplica && s.isLastInZone(node, &shard, alive) {
			return "new mail must be stored in two zones"
		}
	}
	return ""
}

// isLastInZone reports whether the shard needs node's zone to accept mail and has no other live replica there.
func (s *Status) isLastInZone(node string, shard *Shard, alive map[string]bool) bool {
	i := slices.IndexFunc(s.Zones, func(z Zone) bool { return slices.Contains(z.Nodes, node) })
	return i >= 0 && slices.Contains(s.Zones[i].Rejecting, shard.ID) &&
		!slices.ContainsFunc(shard.Replicas, func(r Replica) bool { return alive[r.Node] && slices.Contains(s.Zones[i].Nodes, r.Node) })
}
