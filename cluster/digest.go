package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/group"
	"quorumta/cluster/health"
)

// Digest compares the replicas of every shard; if deep is set, it compares their complete states. It only
// reports differences. Only the periodic background comparisons act on them.
func (n *Node) Digest(ctx context.Context, deep bool) ([]health.ShardDigest, error) {
	shards := n.Shards()
	digests := make([]health.ShardDigest, len(shards))
	var queries sync.WaitGroup
	for i, shard := range shards {
		queries.Go(func() { digests[i] = n.compareShard(ctx, health.CompareRequest{Shard: shard, Deep: deep}) })
	}
	queries.Wait()
	return digests, ctx.Err()
}

// compareShard requests a comparison of a shard's replicas from its leader. It retries for as long as an
// election may take, so that a leadership change is not reported as a failure.
func (n *Node) compareShard(ctx context.Context, r health.CompareRequest) health.ShardDigest {
	const election, pause = 3 * time.Second, 50 * time.Millisecond
	for end := time.Now().Add(election); ; time.Sleep(pause) {
		failed := health.ReplicaDigest{Node: n.o.Name, Error: "the shard has no leader"}
		if leader := n.Leader(r.Shard); leader != "" {
			d, err := health.CompareRPC.Call(ctx, n.Call, leader, r)
			if err == nil {
				return d
			}
			failed = health.ReplicaDigest{Node: leader, Error: err.Error()}
		}
		if ctx.Err() != nil || time.Now().After(end) {
			return health.ShardDigest{ID: r.Shard, Replicas: []health.ReplicaDigest{failed}}
		}
	}
}

// comparedReplicas adapts this node's replicas to health.ComparedReplicas.
type comparedReplicas struct{ node *Node }

// Checkpoint implements health.ComparedReplicas.
func (c comparedReplicas) Checkpoint(ctx context.Context, shard uint16, id [16]byte, deep bool) ([]byte, error) {
	r, err := localOf(c.node).group(shard)
	if err != nil {
		return nil, err
	}
	return r.Checkpoint(ctx, id, deep)
}

// DigestAt implements health.ComparedReplicas.
func (c comparedReplicas) DigestAt(ctx context.Context, shard uint16, checkpoint []byte) (at health.ReplicaDigest, err error) {
	r, err := localOf(c.node).statefulReplica(shard)
	if err != nil {
		return at, err
	}
	if s := r.Status(); s.StopReason != "" {
		return at, fmt.Errorf("%w: %s", group.ErrStopped, s.StopReason)
	}
	d, err := r.DigestAt(ctx, checkpoint)
	return health.ReplicaDigest{Applied: d.Applied, Chain: d.Chain, SHA256: d.SHA256}, err
}

// Applied implements health.ComparedReplicas.
func (c comparedReplicas) Applied(shard uint16) uint64 {
	if r, open := localOf(c.node).replicas.Get(shard); open {
		return r.Status().Applied
	}
	return 0
}

// Stop implements health.ComparedReplicas. The replica stays stopped after a restart.
func (c comparedReplicas) Stop(shard uint16, reason error) {
	r, open := localOf(c.node).replicas.Get(shard)
	if !open {
		return
	}
	reason = asDiverged(reason)
	c.node.recordDisqualified(shard, reason)
	r.Stop(reason)
}

// newComparer creates the service that compares the replicas of the shards that this node leads.
func (n *Node) newComparer() (*health.Comparer, error) {
	return health.NewComparer(health.ComparerOptions{
		Self:          n.o.Name,
		LedShards:     n.activeLeaderships,
		Voters:        n.comparableVoters,
		Replicas:      comparedReplicas{n},
		Call:          n.Call,
		ScrubInterval: n.o.ScrubInterval,
		Log:           n.o.Log,
		Meter:         n.o.Meter,
	})
}

// activeLeaderships returns the groups of which this node is the active leader, including the control group.
func (n *Node) activeLeaderships() (all []health.LedShard) {
	for _, r := range localOf(n).replicas.All() {
		if term, ok := r.Term(); ok {
			all = append(all, health.LedShard{Shard: r.shard, Term: term, Commit: r.Status().Commit})
		}
	}
	return all
}

// comparableVoters returns the shard's voters other than witnesses, sorted by name.
func (n *Node) comparableVoters(shard uint16) (all []health.ComparedVoter) {
	r, open := localOf(n).replicas.Get(shard)
	if !open {
		return nil
	}
	for _, id := range r.Status().Voters {
		name := nodeNameOf(id)
		if n.isWitness(shard, name) {
			continue // a witness has no state to compare
		}
		peer, alive := n.peers.Get(name)
		isPeer := name != n.o.Name
		all = append(all, health.ComparedVoter{
			Node:         name,
			Replaced:     isPeer && peer.Report.Incarnation != "" && string(id) != name+"/"+peer.Report.Incarnation,
			Unresponsive: isPeer && !alive,
		})
	}
	slices.SortFunc(all, func(a, b health.ComparedVoter) int { return strings.Compare(a.Node, b.Node) })
	return all
}

// nodeNameOf returns the node name in a Raft ID.
func nodeNameOf(id raft.ServerID) string {
	name, _, _ := strings.Cut(string(id), "/")
	return name
}
