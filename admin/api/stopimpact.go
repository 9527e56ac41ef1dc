package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxLagEntries is how many entries a replica may lack and still count as up to date.
const maxLagEntries = 1000

// IsCaughtUp reports whether the replica is current enough to take over the shard immediately.
func (r Replica) IsCaughtUp(sh *Shard) bool { return r.Applied+maxLagEntries >= sh.Applied }

// StopImpact returns why stopping node would delay mail, or "" if it would not. Each shard must keep a quorum of
// live, up-to-date replicas, one with the encryption keys, and a second zone if new mail must be stored in two.
// While a node is reserved for a restart, no other may stop.
func (s *Status) StopImpact(node string) string {
	if r := s.Reservation; r != nil && r.Node != node {
		return r.Describe()
	}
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

// FaultTolerance says in one sentence, without a final period, whether mail keeps flowing if a node fails. tolerant is
// true if any one node may fail.
func (s *Status) FaultTolerance() (sentence string, tolerant bool) {
	if len(s.Shards) == 0 || (s.Starting && s.CountLeaderless() > 0) {
		return "It is not known yet whether the cluster can lose a node", false
	}
	unreserved := *s
	unreserved.Reservation = nil // it forbids a stop, but does not change the effect of a failure
	var required []string
	var reason string
	running := 0
	for _, n := range s.Nodes {
		if !n.Alive {
			continue
		}
		running++
		if impact := cmp.Or(unreserved.StopImpact(n.Name), s.AddressLoss(n.Name, time.Minute)); impact != "" {
			required = append(required, n.Name)
			reason = impact
		}
	}
	switch {
	case s.CountLeaderless() > 0 && 2*running <= len(s.Nodes):
		return "The cluster has lost too many nodes", false
	case s.CountLeaderless() > 0, len(required) == running && running < len(s.Nodes):
		return "The cluster cannot lose another node", false
	case len(required) == 0:
		return "The cluster can lose any one node", true
	}
	return "The cluster cannot lose " + strings.Join(required, " or ") + ": " + reason, false
}

// isLastInZone reports whether the shard needs node's zone to accept mail and has no other live replica there.
func (s *Status) isLastInZone(node string, shard *Shard, alive map[string]bool) bool {
	i := slices.IndexFunc(s.Zones, func(z Zone) bool { return slices.Contains(z.Nodes, node) })
	return i >= 0 && slices.Contains(s.Zones[i].Rejecting, shard.ID) &&
		!slices.ContainsFunc(shard.Replicas, func(r Replica) bool { return alive[r.Node] && slices.Contains(s.Zones[i].Nodes, r.Node) })
}
