package cluster

import (
	"context"
	"sync"
)

// OnLeaving sets the function that stops this process from accepting mail. It is called once, when the cluster
// map marks this node as leaving. The node stays on the map until the function has returned, so that no client
// is rejected because of the removal. If the function fails, the error is logged and the node leaves anyway.
//
// OnLeaving must be called before Run. Without it, the node leaves as soon as it has no replicas.
func (n *Node) OnLeaving(stopServing func(context.Context) error) {
	n.stopServing = stopServing
	n.acceptsMail.Store(true)
}

// leaveHook runs the OnLeaving function at most once. It is owned by the mapFollower.
type leaveHook struct {
	started bool
	running sync.WaitGroup
}

// startIfLeaving starts the OnLeaving function in the background if the cluster map marks this node as
// leaving.
func (l *leaveHook) startIfLeaving(ctx context.Context, follower *mapFollower) {
	x, ok := follower.current.Member(follower.o.Name)
	if l.started || !ok || !x.Leaving || x.RaftID() != follower.identity.RaftID() || follower.stopServing == nil {
		return
	}
	l.started = true
	follower.o.Log.Info("this node is being removed from the cluster and has stopped accepting mail")
	l.running.Go(func() {
		if err := follower.stopServing(ctx); err != nil {
			follower.o.Log.Warn("this node is leaving the cluster with SMTP sessions still open", "err", err)
		}
		follower.acceptsMail.Store(false)
	})
}
