package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/queue/state"
)

// Replication returns the members and replicas as this node observes them, and the placement that the cluster map
// prescribes. It makes no calls to other nodes, and omits everything else in a status.
func (s *clusterView) Replication() *api.Status {
	m := s.node.Map()
	out := &api.Status{MapVersion: m.Version, ReplicaCount: m.Replication, Nodes: []api.Node{}, Shards: []api.Shard{}, Alerts: []api.Alert{}}
	for _, n := range s.node.Nodes() {
		leaderOf := n.LedShards
		if leaderOf == nil {
			leaderOf = []uint16{}
		}
		x, _ := m.Member(n.Name)
		out.Nodes = append(out.Nodes, api.Node{
			Name: n.Name, Address: n.Address, Alive: n.Alive, LeaderOf: leaderOf,
			Version: n.Version, FreeBytes: n.FreeBytes, LowDisk: n.LowOnDisk, SlowDisk: n.SlowDisk, Draining: n.Draining,
			Incarnation: x.Incarnation, FormatVersion: x.MaxFormatVersion, Leaving: x.Leaving, Cordoned: x.Cordoned, Zone: x.Zone,
			Witness: n.Witness, LaggingMembers: n.StrandedMembers, StoppedShards: n.Stopped, Refusal: n.Refusal,
		})
	}
	for _, sh := range s.node.Status() {
		shard := s.toAPIShard(sh)
		if wanted, ok := m.Shard(sh.ID); ok {
			shard.AssignedNodes = nodeNames(wanted.Replicas)
			shard.Retiring = wanted.Retiring
		}
		out.Shards = append(out.Shards, shard)
	}
	out.Control = s.toAPIShard(s.node.ControlStatus())
	out.Control.AssignedNodes = nodeNames(m.Control.Replicas)
	return out
}

// status returns the cluster's status.
func (s *StatusReporter) status(ctx context.Context, _ *struct{}) (*api.Status, error) {
	out := s.Replication()
	s.fillProblems(out)
	s.fillLocalStatus(ctx, out)
	s.destinations.addInterventions(ctx, out)
	s.reservations.addReservation(out)
	out.Encryption = s.encryptionStatus()
	out.Configurations = s.configurations.List()
	out.Unconfirmed = s.configurations.Unconfirmed()
	out.Outdated = s.configurations.Outdated()
	explainRollbacks(out)
	var remote []int // indexes of shards without a local replica
	for i, sh := range out.Shards {
		if sh.StopReason != "" { // its state may lack mail that its log holds, and a query may fall back to it
			out.Shards[i].QueuedUnknown = true
		} else if view, done, err := s.node.View(sh.ID); err == nil {
			out.Shards[i].Queued = state.ReadCounts(view).Messages
			_, restored := state.CountHeld(view)
			out.Restored += restored
			done()
		} else {
			remote = append(remote, i)
		}
	}
	if len(remote) > 0 {
		queued := s.queuedPerShard(ctx)
		for _, i := range remote {
			count, known := queued[out.Shards[i].ID]
			out.Shards[i].Queued = count
			out.Shards[i].QueuedUnknown = !known
		}
	}
	for _, z := range s.node.Zones() {
		out.Zones = append(out.Zones, api.Zone{
			Name: z.Name, Nodes: z.Nodes, Stopped: append([]uint16{}, z.Stopped...), Rejecting: append([]uint16{}, z.Refusing...),
		})
	}
	for _, d := range s.node.Differences() {
		nodes := map[string][]string{}
		for _, v := range d.Values {
			nodes[v.Value] = v.Nodes
		}
		out.Differences = append(out.Differences, api.SettingDifference{Setting: d.Setting, Nodes: nodes, Text: d.String()})
	}
	return out, nil
}

// explainRollbacks corrects the advice for a node that began to fail under a configuration that has been rolled back.
// Nodes apply a change one after another, so one may have delivered in place of another.
func explainRollbacks(status *api.Status) {
	for _, list := range [][]api.Alert{status.Alerts, status.Problems} {
		for i := range list {
			a := &list[i]
			if number := status.RolledBackAt(a.Since.Time); number != 0 && a.Name == "QuorumtaNodeCannotDeliver" {
				a.Action = fmt.Sprintf("This failure dates from configuration %d, which has been rolled back. No action is needed unless it persists.", number)
			}
		}
	}
}

// queuedPerShard queries the cluster for the number of queued messages in each shard. Shards that do not
// respond are omitted.
func (s *StatusReporter) queuedPerShard(ctx context.Context) map[uint16]uint64 {
	if s.node.Restricted() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	t, err := s.queue.Count(ctx)
	if err != nil {
		s.log.Debug("some shards did not report their queue size", "error", err)
	}
	return t.Shards
}

// toAPIShard converts this node's view of a shard to its API form.
func (s *clusterView) toAPIShard(sh health.ShardStatus) api.Shard {
	shard := api.Shard{
		ID: sh.ID, Leader: sh.Leader, Term: sh.Term, Commit: sh.Commit, Applied: sh.Applied,
		StopReason: sh.Stopped, OneZone: sh.OneZone, Replicas: []api.Replica{}, AssignedNodes: []string{},
		HeartbeatMS: sh.Heartbeat.Milliseconds(),
	}
	m := s.node.Map()
	for _, r := range sh.Replicas {
		if x, listed := m.Member(r.Node); listed && x.Incarnation != r.Incarnation {
			r.Applied = 0 // the replica is lost, and the reported index is that of its replacement
		}
		shard.Replicas = append(shard.Replicas, api.Replica{Node: r.Node, Applied: r.Applied, Voter: r.Voter})
	}
	return shard
}

// nodeNames returns the sorted node names of the given Raft IDs.
func nodeNames(raftIDs []string) []string {
	out := []string{}
	for _, id := range raftIDs {
		name, _, _ := strings.Cut(id, "/")
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}
