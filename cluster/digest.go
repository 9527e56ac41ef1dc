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
	"quorumta/cluster/identity"
)

// ShardDigest compares the replicas of a shard.
type ShardDigest = digest.Shard

// ReplicaDigest is what one replica said.
type ReplicaDigest = digest.Replica

// Digest compares the replicas of every shard; deep, their whole states. It
// only looks: what a difference leads to is decided by the comparisons that
// run by themselves.
func (n *Node) Digest(ctx context.Context, deep bool) ([]ShardDigest, error) {
	shards := n.Shards()
	digests := make([]ShardDigest, len(shards))
	var asking sync.WaitGroup
	for i, shard := range shards {
		asking.Go(func() { digests[i] = n.compareShard(ctx, digest.Request{Shard: shard, Deep: deep}) })
	}
	asking.Wait()
	return digests, ctx.Err()
}

// compareShard has the shard's leader compare its replicas. A lead that moves is no
// fault of theirs, so it tries again for as long as an election may take.
func (n *Node) compareShard(ctx context.Context, r digest.Request) ShardDigest {
	const election, pause = 3 * time.Second, 50 * time.Millisecond
	for end := time.Now().Add(election); ; time.Sleep(pause) {
		failed := ReplicaDigest{Node: n.o.Name, Error: "the shard has no leader"}
		if leader := n.Leader(r.Shard); leader != "" {
			var d ShardDigest
			err := n.callJSON(ctx, leader, digest.MethodCompare, r, &d)
			if err == nil {
				return d
			}
			failed = ReplicaDigest{Node: leader, Error: err.Error()}
		}
		if ctx.Err() != nil || time.Now().After(end) {
			return ShardDigest{ID: r.Shard, Replicas: []ReplicaDigest{failed}}
		}
	}
}

// comparedReplicas are this node's replicas as package digest compares them.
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
	r, err := localOf(c.node).holder(shard)
	if err != nil {
		return at, err
	}
	if s := r.Status(); s.Stopped != "" {
		return at, fmt.Errorf("%w: %s", ErrStopped, s.Stopped)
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

// Stop implements digest.Replicas. The replica does not start with the next process either.
func (c comparedReplicas) Stop(shard uint16, why error) {
	r, open := localOf(c.node).replicas.Get(shard)
	if !open {
		return
	}
	if err := c.node.identity.Set(identity.Wrong, shard); err != nil {
		c.node.fatal(fmt.Errorf("record that the replica of shard %d is inconsistent: %w", shard, err))
		return
	}
	r.Stop(why)
}

func (n *Node) newComparer() (*digest.Comparer, error) {
	return digest.New(digest.Options{
		Self:     n.o.Name,
		Led:      n.led,
		Voters:   n.votersOf,
		Replicas: comparedReplicas{n},
		Ask:      n.callJSON,
		Scrub:    n.o.Scrub,
		Log:      n.o.Log,
		Meter:    n.o.Meter,
	})
}

// led are the groups that this node leads, the control group included.
func (n *Node) led() (all []digest.Led) {
	for _, r := range localOf(n).replicas.All() {
		if term, ok := r.Term(); ok {
			all = append(all, digest.Led{Shard: r.shard, Term: term, Commit: r.Status().Commit})
		}
	}
	return all
}

// votersOf are who votes in the shard.
func (n *Node) votersOf(shard uint16) (all []digest.Voter) {
	r, open := localOf(n).replicas.Get(shard)
	if !open {
		return nil
	}
	for _, id := range r.Status().Voters {
		name := nameOf(id)
		if n.marks(shard, name) {
			continue // it has nothing to be compared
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

// nameOf is the name in a Raft id.
func nameOf(id raft.ServerID) string {
	name, _, _ := strings.Cut(string(id), "/")
	return name
}
