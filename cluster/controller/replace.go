package controller

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/cluster/control"
	"quorumta/cluster/health"
)

// LiveReports returns the reports of the live members, by name.
func (s Observation) LiveReports(m control.Map) map[string]health.Report {
	reports := map[string]health.Report{s.Self: s.OwnReport()}
	for _, x := range m.Members {
		if o, alive := s.Peers.Get(x.Name); alive && x.Name != s.Self && o.Report.Incarnation == x.Incarnation {
			reports[x.Name] = o.Report
		}
	}
	return reports
}

// checkReplacement fails if x would replace a member without which a shard cannot regain a quorum. The old
// incarnation can never return afterward, and the new one cannot vote until a quorum has added it. A member
// that is down counts as working, since the shard only has to wait for it.
func checkReplacement(m control.Map, joining control.Member, live map[string]health.Report) error {
	old, exists := m.Member(joining.Name)
	if !exists || old.Incarnation == joining.Incarnation {
		return nil
	}
	for _, g := range m.Groups() {
		if !slices.Contains(g.Replicas, old.RaftID()) || hasLeader(g.ID, live) {
			continue
		}
		var unusable []string
		for _, id := range g.Replicas {
			// A replica that stopped at a poison entry resumes once the entry is skipped.
			if r := live[control.NameOf(id)].Shards[g.ID]; id != old.RaftID() && (r.Blank || (r.Stopped && r.PoisonIndex == 0)) {
				unusable = append(unusable, control.NameOf(id))
			}
		}
		if working := len(g.Replicas) - 1 - len(unusable); len(unusable) > 0 && 2*working <= len(g.Replicas) {
			return fmt.Errorf("node %[1]s cannot join: shard %[2]d has no quorum without the old data of %[1]s, because its replica on %[3]s has stopped or is still empty. "+
				"Start %[1]s with its old data directory, and repair %[3]s first. If that data is lost or the shard still has no leader, run quorumta recover",
				joining.Name, g.ID, strings.Join(unusable, " and "))
		}
	}
	return nil
}

// hasLeader reports whether a live member is the shard's active leader.
func hasLeader(shard control.ShardID, live map[string]health.Report) bool {
	for _, r := range live {
		if r.Shards[shard].Leadership != nil {
			return true
		}
	}
	return false
}
