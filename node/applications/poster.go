package applications

import (
	"context"
	"errors"
	"slices"
	"time"

	"quorumta/cluster"
	"quorumta/queue/call"
)

const (
	// callPort asks a member whether applications come in there.
	callPort = "api.port"
	// portTime bounds the question, and portsLast is how long the answers count.
	portTime  = time.Second
	portsLast = 5 * time.Second
)

// election finds out which node posts events. It is used by one goroutine.
type election struct {
	node  *cluster.Node
	asked time.Time
	won   bool
}

// posts reports whether this node is the one: it leads the first shard, or stands in for who does.
func (e *election) posts() bool {
	shards := e.node.Shards()
	if len(shards) == 0 {
		return false
	}
	first := slices.Min(shards)
	if _, leads := e.node.Term(first); leads {
		return true
	}
	if time.Since(e.asked) < portsLast {
		return e.won
	}
	var alive []string
	for _, n := range e.node.Nodes() {
		if n.Alive {
			alive = append(alive, n.Name)
		}
	}
	e.won, e.asked = standsIn(e.node.Name(), e.node.Leader(first), alive, e.hasPort), time.Now()
	return e.won
}

// standsIn reports whether a node posts in the place of the first shard's leader: no applications
// come in there, and it is the first of those that live where they do.
func standsIn(self, leader string, alive []string, hasPort func(string) bool) bool {
	if leader == "" || leader == self || hasPort(leader) {
		return false
	}
	for _, name := range alive {
		if name == self || hasPort(name) {
			return name == self
		}
	}
	return false
}

// hasPort asks a member. One that does not answer may have the port, and post itself.
func (e *election) hasPort(member string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), portTime)
	defer cancel()
	has, err := call.Do[struct{}, bool](ctx, e.node.Call, member, callPort, struct{}{})
	return has || err != nil && !errors.Is(err, cluster.ErrNoMethod)
}
