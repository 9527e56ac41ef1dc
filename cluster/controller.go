package cluster

import (
	"context"
	"errors"
	"fmt"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/group"
	"quorumta/cluster/wire"
	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
)

const methodCommand rpc.Method[controller.Command, struct{}] = "cluster.order"

// Results of applying an entry in the control group.
const (
	resultApplied  group.Result = 1
	resultRejected group.Result = 2
)

// controlMachine is the state machine of the control group. It applies changes to the cluster map.
type controlMachine struct {
	node *Node
	// applied is the map that the last entry produced, or nil once it is published.
	applied *control.Map
}

// Apply implements Machine.
func (c *controlMachine) Apply(view group.View, batch group.Batch, entry group.Entry) []group.Result {
	m, ok := controller.Apply(view, batch, entry.Index, entry.Data)
	if !ok {
		return []group.Result{resultRejected}
	}
	c.applied = &m
	return []group.Result{resultApplied}
}

// Publish implements Machine. A map is published only after it is stored, so that the content of the
// items it lists can be read.
func (c *controlMachine) Publish() {
	if c.applied != nil && admitMap(c.node, *c.applied) {
		c.node.clusterMap.SetIfNewer(*c.applied)
	}
	c.applied = nil
}

// LeadershipAcquired implements Machine.
func (c *controlMachine) LeadershipAcquired(uint64) {}

// LeadershipLost implements Machine.
func (c *controlMachine) LeadershipLost() {}

// Skipped implements Machine. A skipped change has no effect.
func (c *controlMachine) Skipped(group.View, group.Batch, group.Entry) []group.Result { return nil }

// Restored implements Machine.
func (c *controlMachine) Restored() {}

// Empty implements Machine. The control group is never deleted.
func (c *controlMachine) Empty(group.View) bool { return false }

// Checksum implements Machine.
func (c *controlMachine) Checksum() uint64 { return 0 }

// Close implements Machine.
func (c *controlMachine) Close() {}

// controlMap returns the cluster map stored in this node's replica of the control group, or a map of version 0
// if there is none.
func (n *Node) controlMap() control.Map {
	view, done, err := n.View(0)
	if err != nil {
		return control.Map{}
	}
	defer done()
	return controller.ReadMap(view)
}

// controlGroup adapts the control group (shard 0) to controller.ControlGroup.
type controlGroup struct{ node *Node }

// Leader implements controller.ControlGroup.
func (g controlGroup) Leader() string { return g.node.Leader(0) }

// Term implements controller.ControlGroup.
func (g controlGroup) Term() (uint64, bool) { return g.node.Term(0) }

// Propose implements controller.ControlGroup.
func (g controlGroup) Propose(ctx context.Context, term uint64, change []byte) (bool, error) {
	results, err := g.node.Propose(ctx, 0, term, change)
	return len(results) == 1 && results[0] == resultApplied, err
}

// Map implements controller.ControlGroup.
func (g controlGroup) Map() control.Map { return g.node.controlMap() }

// observe returns this node's observation of the cluster.
func (n *Node) observe() controller.Observation {
	return controller.Observation{Self: n.o.Name, Incarnation: n.identity.Incarnation(), Peers: n.peers, Map: n.Map, OwnReport: n.ownReport}
}

// newController creates the controller, which changes the cluster map while this node leads the control group
// and otherwise forwards commands to that group's leader.
func (n *Node) newController() *controller.Controller {
	return controller.New(controller.Options{
		Group:       controlGroup{n},
		InitialMap:  n.bootstrapMap,
		Observation: n.observe(),
		Forward: func(ctx context.Context, leader string, o controller.Command) error {
			if n.Map().Restricted(leader) { // a command can contain secrets
				return errutil.Mark(fmt.Errorf("the witness %s is still handing over the control group", leader), group.ErrNotLeader)
			}
			_, err := methodCommand.Call(ctx, n.Call, leader, o)
			return err
		},
		IsRetryable: func(err error) bool {
			return errors.Is(err, group.ErrNotLeader) || errors.Is(err, group.ErrUnknownOutcome) ||
				errors.Is(err, wire.ErrUnreachable) || errors.Is(err, ErrNoSuchShard)
		},
		ErrNotLeader: group.ErrNotLeader,
		Now:          n.Now,
		Ring:         n.ring,
		Content:      func(x control.Item) ([]byte, error) { return n.localContent(x.Number) },
		Log:          n.o.Log,
	})
}
