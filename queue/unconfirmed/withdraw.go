package unconfirmed

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
	"quorumta/mail"
)

const (
	// MethodAwaited is the RPC that lists a shard's messages whose clients await a reply.
	MethodAwaited = "queue.awaited"
	// RPC is Method with its request and response types.
	RPC rpc.Method[uint16, []mail.MessageID] = Method
	// AwaitedRPC is the same for MethodAwaited.
	AwaitedRPC rpc.Method[uint16, []mail.MessageID] = MethodAwaited
	// pollInterval is the polling interval for them, and pollTimeout the timeout of one poll.
	pollInterval = 100 * time.Millisecond
	pollTimeout  = time.Second
	// submitterGrace is how long a submitter continues beyond Options.SubmitTimeout.
	submitterGrace = 5 * time.Second
)

// localNode stands for this node in the list of nodes to query.
const localNode = ""

// TrackPending records that a client is waiting for a message's verdict, until decided is called. Any call of WithholdUnconfirmed
// must come first, so that the message is always on one of the two lists.
func (l *List) TrackPending(id mail.MessageID) (decided func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaited[id] = struct{}{}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.awaited, id)
	}
}

// Serve returns the shard's unconfirmed messages.
func (l *List) Serve(_ context.Context, shard uint16) ([]mail.MessageID, error) {
	return l.idsInShard(l.unconfirmed, shard), nil
}

// ServeAwaited returns the shard's messages whose clients are waiting on this node.
func (l *List) ServeAwaited(_ context.Context, shard uint16) ([]mail.MessageID, error) {
	return l.idsInShard(l.awaited, shard), nil
}

// idsInShard returns the sorted IDs in the set that belong to the shard.
func (l *List) idsInShard(list map[mail.MessageID]struct{}, shard uint16) []mail.MessageID {
	l.mu.Lock()
	defer l.mu.Unlock()
	ids := []mail.MessageID{}
	for id := range list {
		if id.Shard() == shard {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// CollectUnconfirmed asks all nodes for a shard's unconfirmed messages and removes them, and withholds those whose
// clients are still waiting. Unresponsive nodes are skipped, so that they do not delay a failover. Messages not
// removed in time stay withheld.
func (l *List) CollectUnconfirmed(ctx context.Context, shard uint16) {
	var queries sync.WaitGroup
	for _, node := range append(l.o.Members.Others(), localNode) {
		limit := downNodeTimeout
		if node == localNode || l.o.Members.Alive(node) {
			limit = liveNodeTimeout
		}
		queries.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			unconfirmedIDs, awaited, err := l.queryNode(ctx, node, shard)
			if err != nil {
				return
			}
			l.followAwaited(node, shard, awaited)
			l.withdrawAll(ctx, unconfirmedIDs)
		})
	}
	queries.Wait()
}

// queryNode returns a node's unconfirmed and awaited messages. Any other message was acknowledged, or not yet
// proposed.
func (l *List) queryNode(ctx context.Context, node string, shard uint16) (unconfirmedIDs, awaited []mail.MessageID, err error) {
	if node == localNode {
		awaited = l.idsInShard(l.awaited, shard)
		return l.idsInShard(l.unconfirmed, shard), awaited, nil
	}
	// The order matters, because a message moves from awaited to unconfirmed.
	awaited, err = AwaitedRPC.Call(ctx, l.o.Members.Call, node, shard)
	if err != nil {
		return nil, nil, err
	}
	unconfirmedIDs, err = RPC.Call(ctx, l.o.Members.Call, node, shard)
	return unconfirmedIDs, awaited, err
}

// withdrawAll withholds and removes the messages, and waits until that is done or ctx ends.
func (l *List) withdrawAll(ctx context.Context, ids []mail.MessageID) {
	var all []<-chan struct{}
	for _, id := range ids {
		all = append(all, l.withholdWhile(id, func(ctx context.Context) {
			for !l.withdraw(ctx, id) && timeutil.Sleep(ctx, time.Second) {
			}
		}))
	}
	for _, removed := range all {
		if removed == nil {
			continue
		}
		select {
		case <-removed:
		case <-ctx.Done():
		}
	}
}

// followAwaited withholds messages until the node has replied to their clients. Unconfirmed ones are
// removed, and the others released.
func (l *List) followAwaited(node string, shard uint16, ids []mail.MessageID) {
	ids = slices.DeleteFunc(ids, func(id mail.MessageID) bool { return !l.addPending(id) })
	if len(ids) == 0 {
		return
	}
	running := l.o.Spawn(func(ctx context.Context) {
		lastResponse := time.Now()
		for len(ids) > 0 && timeutil.Sleep(ctx, pollInterval) {
			pollCtx, cancel := context.WithTimeout(ctx, pollTimeout)
			unconfirmedIDs, awaited, err := l.queryNode(pollCtx, node, shard)
			cancel()
			switch {
			case err == nil:
				lastResponse = time.Now()
			case errors.Is(err, syscall.ECONNREFUSED), time.Since(lastResponse) > l.o.SubmitTimeout+submitterGrace:
				// The process has exited, or its clients have timed out.
			default:
				continue
			}
			remaining, done := l.releaseResolved(ctx, ids, unconfirmedIDs, awaited)
			ids = remaining
			if len(done) > 0 {
				l.o.OnReleased(shard, done)
			}
		}
		l.removePending(ids)
	})
	if !running {
		l.removePending(ids)
	}
}

// releaseResolved withdraws or releases the messages whose clients have a reply (done), and returns the others
// in remaining.
func (l *List) releaseResolved(ctx context.Context, ids, unconfirmedIDs, awaited []mail.MessageID) (remaining, done []mail.MessageID) {
	var toWithdraw []mail.MessageID
	for _, id := range ids {
		switch {
		case slices.Contains(unconfirmedIDs, id):
			toWithdraw = append(toWithdraw, id)
		case slices.Contains(awaited, id):
			remaining = append(remaining, id)
			continue
		}
		done = append(done, id)
	}
	doneCtx, cancel := context.WithCancel(ctx)
	cancel()
	l.withdrawAll(doneCtx, toWithdraw) // withhold them as unconfirmed before they leave pending
	l.removePending(done)
	return remaining, done
}

// addPending withholds a message. It returns false if it is already pending or the set is full.
func (l *List) addPending(id mail.MessageID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.pending[id]; known || len(l.pending) >= maxMessages {
		return false
	}
	l.pending[id] = struct{}{}
	return true
}

// removePending removes messages from the pending set.
func (l *List) removePending(ids []mail.MessageID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		delete(l.pending, id)
	}
}
