package api

import "slices"

// verdictStoodDown is the verdict of a node whose cluster a recovery has replaced.
const verdictStoodDown = "This node has stood down, because another node was recovered as a new cluster: run quorumta cluster rejoin here"

// StandDownReason returns why the node from which the status comes has stood down, or "". No other node can reach such
// a node.
func (s *Status) StandDownReason() string {
	for _, n := range s.Nodes {
		if n.NotReady != nil && n.NotReady.Reason == "stood_down" {
			return n.NotReady.Detail
		}
	}
	return ""
}

// RecoveryNotes describes the lasting effects of a restore or a recovery, one per line.
func (s *Status) RecoveryNotes() (notes []string) {
	if slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Silent }) {
		notes = append(notes, "This restored cluster is silent: it sends no alert, heartbeat or webhook, and renews no certificate or refresh token, "+
			"until it accepts a message from another machine, admits a node or releases mail (quorumta queue release --restored)")
	}
	if slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.AwaitsSecondZone }) {
		notes = append(notes, "Since the recovery, new mail is acknowledged in one zone; cluster.acknowledge: zones applies again once another zone has a copy of each shard")
	}
	return notes
}
