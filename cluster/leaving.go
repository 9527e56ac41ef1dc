package cluster

import (
	"context"
	"sync"
)

// OnLeaving sets the function that has this process take no mail any more. It is called
// once, when the map says that the node is to leave the cluster. The node stays on the map
// until the function has returned, so that no client is refused because a member leaves. An
// error is logged, and the node leaves all the same. OnLeaving is called before Run; a node
// without it leaves as soon as it has no replica.
func (n *Node) OnLeaving(stopServing func(context.Context) error) {
	n.stopServing = stopServing
	n.serves.Store(true)
}

// leaving has the process take no mail any more, once. It belongs to the keeper.
type leaving struct {
	begun   bool
	running sync.WaitGroup
}

// check begins that when the map says that the node is to leave, and does not wait for the
// end.
func (l *leaving) check(ctx context.Context, k *keeper) {
	x, ok := k.current.Member(k.o.Name)
	if l.begun || !ok || !x.Leaving || x.RaftID() != k.identity.RaftID() || k.stopServing == nil {
		return
	}
	l.begun = true
	k.o.Log.Info("this node is being removed from the cluster and has stopped accepting mail")
	l.running.Go(func() {
		if err := k.stopServing(ctx); err != nil {
			k.o.Log.Warn("this node is leaving the cluster with SMTP sessions still open", "err", err)
		}
		k.serves.Store(false)
	})
}
