package unsettled

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"quorumta/mail"
	"quorumta/queue/call"
	"quorumta/queue/clock"
)

const (
	// MethodAwaited asks a node for the messages of a shard whose clients it has not
	// answered yet. Programs that do not know it are taken to have none.
	MethodAwaited = "queue.awaited"
	// followTime is how often a node is asked for them again, and answerTime how long it
	// may take to answer then.
	followTime = 100 * time.Millisecond
	answerTime = time.Second
	// lastTries is how long a submitter goes on beyond Options.Wait.
	lastTries = 5 * time.Second
)

// here stands for this node among those that are asked.
const here = ""

// Await notes that a client waits here for the verdict on a message, from before it is
// proposed until decided is called. A message that is told 451 although nobody knows is
// given to Keep before that, so that it is always on one of the two lists.
func (l *List) Await(id mail.MessageID) (decided func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaited[id] = struct{}{}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.awaited, id)
	}
}

// Serve answers with the messages of the shard that were told 451.
func (l *List) Serve(_ context.Context, shard uint16) ([]mail.MessageID, error) {
	return l.of(l.ids, shard), nil
}

// ServeAwaited answers with the messages of the shard whose clients wait here.
func (l *List) ServeAwaited(_ context.Context, shard uint16) ([]mail.MessageID, error) {
	return l.of(l.awaited, shard), nil
}

func (l *List) of(list map[mail.MessageID]struct{}, shard uint16) []mail.MessageID {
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

// Recall removes what nodes have told 451 of a shard that this node leads from now on,
// and keeps back what their clients still wait for. A node that does not answer in time is
// not waited for: a takeover must not wait for the dead. What cannot be removed in time is
// kept back until it is.
func (l *List) Recall(ctx context.Context, shard uint16) {
	var asking sync.WaitGroup
	for _, node := range append(l.o.Members.Others(), here) {
		limit := recallTime
		if node == here || l.o.Members.Alive(node) {
			limit = aliveTime
		}
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			told, awaited, err := l.query(ctx, node, shard)
			if err != nil {
				return
			}
			l.follow(node, shard, awaited)
			l.withdrawAll(ctx, told)
		})
	}
	asking.Wait()
}

// query asks a node what it has told 451, and whose clients wait there. What is on neither
// list has been answered 250, or was not proposed before the call.
func (l *List) query(ctx context.Context, node string, shard uint16) (told, awaited []mail.MessageID, err error) {
	if node == here {
		awaited = l.of(l.awaited, shard)
		return l.of(l.ids, shard), awaited, nil
	}
	// In this order: a message goes from the second list to the first.
	awaited, err = call.Do[uint16, []mail.MessageID](ctx, l.o.Members.Call, node, MethodAwaited, shard)
	if err != nil && !errors.Is(err, call.ErrNoMethod) {
		return nil, nil, err
	}
	told, err = call.Do[uint16, []mail.MessageID](ctx, l.o.Members.Call, node, Method, shard)
	return told, awaited, err
}

// withdrawAll has messages removed, and returns when they are, or with ctx.
func (l *List) withdrawAll(ctx context.Context, ids []mail.MessageID) {
	var all []<-chan struct{}
	for _, id := range ids {
		all = append(all, l.hold(id, func(ctx context.Context) {
			for !l.withdraw(ctx, id) && clock.Pause(ctx, time.Second) {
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

// follow keeps messages back until the node has answered their clients: what it tells 451
// is removed, the rest goes out.
func (l *List) follow(node string, shard uint16, ids []mail.MessageID) {
	ids = slices.DeleteFunc(ids, func(id mail.MessageID) bool { return !l.pend(id) })
	if len(ids) == 0 {
		return
	}
	running := l.o.Spawn(func(ctx context.Context) {
		heard := time.Now()
		for len(ids) > 0 && clock.Pause(ctx, followTime) {
			within, cancel := context.WithTimeout(ctx, answerTime)
			told, awaited, err := l.query(within, node, shard)
			cancel()
			switch {
			case err == nil:
				heard = time.Now()
			case errors.Is(err, syscall.ECONNREFUSED), time.Since(heard) > l.o.Wait+lastTries:
				// Its process has gone, or no client waits so long.
			default:
				continue
			}
			still, done := l.decide(ctx, ids, told, awaited)
			if ids = still; len(done) > 0 {
				l.o.Freed(shard, done)
			}
		}
		l.free(ids)
	})
	if !running {
		l.free(ids)
	}
}

// decide deals with those of the messages whose clients have their answer: done. The others
// still wait.
func (l *List) decide(ctx context.Context, ids, told, awaited []mail.MessageID) (still, done []mail.MessageID) {
	var refused []mail.MessageID
	for _, id := range ids {
		switch {
		case slices.Contains(told, id):
			refused = append(refused, id)
		case slices.Contains(awaited, id):
			still = append(still, id)
			continue
		}
		done = append(done, id)
	}
	over, cancel := context.WithCancel(ctx)
	cancel()
	l.withdrawAll(over, refused) // kept back as such before they are freed
	l.free(done)
	return still, done
}

// pend keeps a message back; false where it is already.
func (l *List) pend(id mail.MessageID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.pending[id]; known || len(l.pending) >= most {
		return false
	}
	l.pending[id] = struct{}{}
	return true
}

func (l *List) free(ids []mail.MessageID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		delete(l.pending, id)
	}
}
