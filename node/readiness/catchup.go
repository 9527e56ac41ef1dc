package readiness

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/admin/api"
)

// lagGrace is how long a replica that has caught up may lag behind its leader. A burst of mail can make all nodes
// lag, each in another shard.
const lagGrace = 30 * time.Second

// CatchUp decides whether a node is ready and could take over its shards, so that another node may stop. It is safe
// for concurrent use.
type CatchUp struct {
	node   string
	ready  func() error
	status func() *api.Status

	mu   sync.Mutex // guards the fields below
	goal api.CatchUpGoal
	// lastInSyncAt holds, by shard, when the replica was last known not to lag. A shard is absent until it has caught up.
	lastInSyncAt map[uint16]time.Time
	// caughtUp has the shards whose replicas have caught up since they were assigned to the node. settled is set once
	// the whole node has caught up.
	caughtUp map[uint16]bool
	settled  bool
}

// NewCatchUp returns a CatchUp for the named node. ready and status must not block.
func NewCatchUp(node string, ready func() error, status func() *api.Status) *CatchUp {
	return &CatchUp{node: node, ready: ready, status: status, goal: api.CatchUpGoal{}, lastInSyncAt: map[uint16]time.Time{}, caughtUp: map[uint16]bool{}}
}

// Err returns why the node is not ready or has not caught up, or nil.
func (c *CatchUp) Err() error {
	err := c.ready()
	status := c.status()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		clear(c.goal)
		clear(c.lastInSyncAt)
		c.settled = false
		return err
	}
	var errs []error
	for _, shard := range append([]api.Shard{status.Control}, status.Shards...) {
		if slices.Contains(shard.AssignedNodes, c.node) {
			errs = append(errs, c.checkLocked(status, shard))
		} else {
			delete(c.goal, shard.ID)
			delete(c.lastInSyncAt, shard.ID)
			delete(c.caughtUp, shard.ID)
		}
	}
	err = errors.Join(errs...)
	if assigned := len(errs); err == nil && assigned > 0 && len(c.lastInSyncAt) >= assigned {
		c.settled = true
	}
	return err
}

// checkLocked returns why the node's replica of a shard has not caught up, or nil. It records when the replica was last
// in sync.
func (c *CatchUp) checkLocked(status *api.Status, shard api.Shard) error {
	if shard.StopReason != "" || !shard.ReplicaOn(c.node).Voter {
		delete(c.lastInSyncAt, shard.ID)
	}
	if shard.StopReason != "" {
		return fmt.Errorf("the replica of shard %d has stopped", shard.ID)
	}
	reason := c.goal.ObserveShard(shard, c.node)
	last, wasInSync := c.lastInSyncAt[shard.ID]
	switch {
	case reason == "", wasInSync && shard.ReplicaOn(shard.Leader).Applied == 0: // without a leader, nothing is written
		c.lastInSyncAt[shard.ID] = time.Now()
		c.caughtUp[shard.ID] = true
	case c.settled && !c.caughtUp[shard.ID]: // a new assignment, which all nodes get at once when a cluster shrinks
	case wasInSync && time.Since(last) < lagGrace: // a brief lag is tolerated
	case !isFullyReplicatedWithout(status, shard, c.node):
		return errors.New(reason)
	}
	return nil
}

// isFullyReplicatedWithout reports whether a shard has all its replicas on other live nodes. That is so while a
// replica moves to node.
func isFullyReplicatedWithout(status *api.Status, shard api.Shard, node string) bool {
	shard.Applied = shard.ReplicaOn(shard.Leader).Applied
	count := 0
	for _, n := range status.Nodes {
		if r := shard.ReplicaOn(n.Name); n.Name != node && n.Alive && r.Voter && r.IsCaughtUp(&shard) {
			count++
		}
	}
	return shard.Applied > 0 && count >= len(shard.AssignedNodes)
}
