package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/digest"
	"quorumta/cluster/group"
	"quorumta/internal/system/rpc"
)

// Digest compares the replicas of every shard; if deep is set, it compares their complete states. It only
// reports differences. Only the periodic background comparisons act on them.
func (n *Node) Digest(ctx context.Context, deep bool) ([]digest.Shard, error) {
	shards := n.Shards()
	digests := make([]digest.Shard, len(shards))
	var queries sync.WaitGroup
	for i, shard := range shards {
		queries.Go(func() { digests[i] = n.compareShard(ctx, digest.Request{Shard: shard, Deep: deep}) })
	}
	queries.Wait()
	return digests, ctx.Err()
}

// compareShard requests a comparison of a shard's replicas from its leader. It retries for as long as an
// election may take, so that a leadership change is not reported as a failure.
func (n *Node) compareShard(ctx context.Context, r digest.Request) digest.Shard {
	const election, pause = 3 * time.Second, 50 * time.Millisecond
	for end := time.Now().Add(election); ; time.Sleep(pause) {
		failed := digest.Replica{Node: n.o.Name, Error: "the shard has no leader"}
		if leader := n.Leader(r.Shard); leader != "" {
			d, err := digest.CompareRPC.Call(ctx, n.Call, leader, r)
			if err == nil {
				return d
			}
			failed = digest.Replica{Node: leader, Error: err.Error()}
		}
		if ctx.Err() != nil || time.Now().After(end) {
			return digest.Shard{ID: r.Shard, Replicas: []digest.Replica{failed}}
		}
	}
}

// comparedReplicas adapts this node's replicas to digest.Replicas.
type comparedReplicas struct{ node *Node }

// Checkpoint implements digest.Replicas.
func (c comparedReplicas) Checkpoint(ctx context.Context, shard uint16, id [16]byte, deep bool) ([]byte, error) {
	r, err := localOf(c.node).group(shard)
	if err != nil {
		return nil, err
	}
	return r.Checkpoint(ctx, id, deep)
}

// At implements digest.Replicas.
func (c comparedReplicas) At(ctx context.Context, shard uint16, checkpoint []byte) (at digest.Replica, err error) {
	r, err := localOf(c.node).statefulReplica(shard)
	if err != nil {
		return at, err
	}
	if s := r.Status(); s.Stopped != "" {
		return at, fmt.Errorf("%w: %s", group.ErrStopped, s.Stopped)
	}
	d, err := r.DigestAt(ctx, checkpoint)
	return digest.Replica{Applied: d.Applied, Chain: d.Chain, SHA256: d.SHA256}, err
}

// Applied implements digest.Replicas.
func (c comparedReplicas) Applied(shard uint16) uint64 {
	if r, open := localOf(c.node).replicas.Get(shard); open {
		return r.Status().Applied
	}
	return 0
}

// Stop implements digest.Replicas. The replica stays stopped after a restart.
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
func (n *Node) newComparer() (*digest.Comparer, error) {
	return digest.New(digest.Options{
		Self:     n.o.Name,
		Led:      n.activeLeaderships,
		Voters:   n.comparableVoters,
		Replicas: comparedReplicas{n},
		Ask:      rpc.Untyped(n.Call),
		Scrub:    n.o.Scrub,
		Log:      n.o.Log,
		Meter:    n.o.Meter,
	})
}

// activeLeaderships returns the groups of which this node is the active leader, including the control group.
func (n *Node) activeLeaderships() (all []digest.Led) {
	for _, r := range localOf(n).replicas.All() {
		if term, ok := r.Term(); ok {
			all = append(all, digest.Led{Shard: r.shard, Term: term, Commit: r.Status().Commit})
		}
	}
	return all
}

// comparableVoters returns the shard's voters other than witnesses, sorted by name.
func (n *Node) comparableVoters(shard uint16) (all []digest.Voter) {
	r, open := localOf(n).replicas.Get(shard)
	if !open {
		return nil
	}
	for _, id := range r.Status().Voters {
		name := nameOf(id)
		if n.isWitness(shard, name) {
			continue // a witness has no state to compare
		}
		o, alive := n.peers.Get(name)
		other := name != n.o.Name
		all = append(all, digest.Voter{
			Node:   name,
			Gone:   other && o.Report.Incarnation != "" && string(id) != name+"/"+o.Report.Incarnation,
			Silent: other && !alive,
		})
	}
	slices.SortFunc(all, func(a, b digest.Voter) int { return strings.Compare(a.Node, b.Node) })
	return all
}

// nameOf returns the node name in a Raft ID.
func nameOf(id raft.ServerID) string {
	name, _, _ := strings.Cut(string(id), "/")
	return name
}
