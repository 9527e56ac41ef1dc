package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
)

// maxPromotionLag is how many entries a replica may be behind and still be promoted to voter.
const maxPromotionLag = 1024

// reconcile changes the Raft configurations of the groups that this node leads to match the cluster map, until
// ctx is done.
func (n *Node) reconcile(ctx context.Context) {
	controller.RunReconfiguration(ctx, controller.ReconfigureOptions{
		Groups: func() (ids []ShardID) {
			for _, r := range localOf(n).replicas.All() {
				ids = append(ids, r.shard)
			}
			return ids
		},
		NextStep:    n.nextStep,
		ExecuteStep: n.executeStep,
		Log:         n.o.Log,
	})
}

// nextStep returns the next configuration change for a shard. It returns the zero ConfigStep if there is nothing to
// do, or if this node is not the active leader.
func (n *Node) nextStep(shard ShardID) controller.ConfigStep {
	c := n.clusterMap.Current()
	r, open := localOf(n).replicas.Get(shard)
	if !open {
		return controller.ConfigStep{}
	}
	s, ok := c.Shard(r.shard)
	if _, leading := r.Term(); !leading || !ok || c.Version == 0 || n.leadershipBalancer.Draining() {
		return controller.ConfigStep{}
	}
	servers, index, settled := r.Configuration()
	if !settled {
		return controller.ConfigStep{}
	}
	var current []controller.ConfigServer
	for _, server := range servers {
		current = append(current, controller.ConfigServer{ID: string(server.ID), Voter: server.Suffrage == raft.Voter})
	}
	commit := r.Status().Commit
	// reportOf returns the status that the replica's node last reported, and whether that incarnation is alive.
	reportOf := func(id string) (health.ReplicaReport, bool) {
		name := control.NameOf(id)
		o, alive := n.peers.Get(name)
		report := o.Report.Shards[r.shard]
		return report, alive && id == name+"/"+o.Report.Incarnation
	}
	return controller.NextConfigStep(current, s.Replicas, controller.ReplicaObservation{
		Self: n.identity.RaftID(),
		Live: func(id string) bool {
			report, ok := reportOf(id)
			return ok && !report.Stopped
		},
		Lost: func(id string) bool {
			report, ok := reportOf(id)
			return ok && report.Lost
		},
		Witness: func(id string) bool { return n.neverLeads(shard, control.NameOf(id)) },
		CaughtUp: func(id string) bool {
			report, ok := reportOf(id)
			// A report from before the replica received this configuration may describe a replica that has
			// since been deleted.
			return ok && !report.Stopped && !report.Blank && report.Applied >= index && report.Applied+maxPromotionLag >= commit
		},
	})
}

// executeStep performs one configuration change or leadership transfer.
func (n *Node) executeStep(ctx context.Context, shard ShardID, step controller.ConfigStep) error {
	r, err := localOf(n).group(shard)
	if err != nil {
		return err
	}
	id := raft.ServerID(step.ID)
	switch step.Action {
	case controller.StepAddNonvoter:
		return r.AddNonvoter(ctx, id)
	case controller.StepAddVoter:
		return r.AddVoter(ctx, id)
	case controller.StepRemove:
		return r.RemoveServer(ctx, id)
	case controller.StepTransfer:
		return n.leadershipBalancer.Move(ctx, r.shard, nodeNameOf(id))
	}
	return fmt.Errorf("internal error: cannot add or remove a replica: unknown action %d", step.Action)
}

// replicaReport returns the status of a replica that this node reports to the other members.
//
// The report also decides when a retiring shard may be deleted without losing mail. A replica confirms the shard's seal
// only if it was opened under that seal, so that none of its proposals is still in flight. The leader confirms it for the
// whole shard only if all replicas had done so before it found the shard empty, and it still leads afterwards. These
// three checks must stay in that order.
func (n *local) replicaReport(r *replica, c *mapSnapshot) health.ReplicaReport {
	s := r.Status()
	report := health.ReplicaReport{
		Term:     s.Term,
		Commit:   s.Commit,
		Applied:  s.Applied,
		IsLeader: s.IsLeader,

		HeartbeatMS: s.Heartbeat.Milliseconds(),

		Stopped:        s.StopReason != "",
		PoisonIndex:    s.PoisonIndex,
		Blank:          n.identity.Stage(r.shard) == identity.StageBlank,
		StrandedVoters: idStrings(s.StrandedVoters),
	}
	shard, _ := c.Shard(r.shard)
	if shard.SealedVersion == r.sealedVersion {
		report.SealedVersion = r.sealedVersion
	}
	if r.machine != nil && s.IsLeader {
		report.Checksum = r.machine.Checksum()
	}
	if _, leading := r.Term(); !leading {
		return report
	}
	servers, _, settled := r.Configuration()
	report.Leadership = &health.LeaderStatus{Settled: settled, OneZone: n.OneZone(r.shard)}
	for _, server := range servers {
		if server.Suffrage == raft.Voter {
			report.Leadership.Voters = append(report.Leadership.Voters, string(server.ID))
		} else {
			report.Leadership.Nonvoters = append(report.Leadership.Nonvoters, string(server.ID))
		}
	}
	if r.machine != nil && shard.Retiring {
		sealedEverywhere := report.SealedVersion != 0 && n.allSealed(report.Leadership, shard)
		v := r.View()
		report.Leadership.Empty = r.machine.Empty(v)
		v.Close()
		if _, stillLeading := r.Term(); sealedEverywhere && stillLeading && report.Leadership.Empty {
			report.Leadership.SealedVersion = shard.SealedVersion
		}
	}
	return report
}

// allSealed reports whether every other current or planned replica of the shard has reported that it is
// sealed.
func (n *Node) allSealed(o *health.LeaderStatus, s control.Shard) bool {
	for _, id := range slices.Concat(o.Voters, o.Nonvoters, s.Replicas) {
		name := control.NameOf(id)
		report, alive := n.peers.Get(name)
		if id != n.identity.RaftID() && (!alive || id != name+"/"+report.Report.Incarnation || report.Report.Shards[s.ID].SealedVersion != s.SealedVersion) {
			return false
		}
	}
	return true
}
