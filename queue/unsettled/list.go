// Package unsettled keeps back messages whose clients were told 451 although nobody knew what had
// become of them. Such a message may be on record after all, and its client sends it again: both
// would go out.
//
// The process that has said 451 does not claim the message. It goes on until the message is
// abandoned on record or, if it had been accepted first, removed. Recipients who have it by then
// are put on record as in doubt. When another node becomes the shard's leader, it asks all nodes
// for such messages before it delivers anything, and removes them. It also asks for messages whose
// clients are still waiting, and keeps them back until the clients have an answer.
//
// What this node has told 451 is also in a file, so that it goes on after a restart.
package unsettled

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/call"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// Method asks a node for its messages of a shard.
	Method = "queue.unsettled"
	// most bounds the messages that are remembered.
	most = 65536
	// recallTime is how long a new leader waits for the answers of nodes that may be
	// dead, and aliveTime for those that have answered lately.
	recallTime = 300 * time.Millisecond
	aliveTime  = 2 * time.Second
)

// Options says what a list works with. Every field but File is needed. The functions are called from
// many goroutines.
type Options struct {
	// File has the messages whose clients were told 451; "": they are in memory alone.
	File string
	// Shards have messages abandoned or removed.
	Shards batch.Shards
	// Gone reports whether the cluster has the message's shard no more.
	Gone    func(mail.MessageID) bool
	Members call.Members
	// Freed is called when messages of a shard are not kept back any more. Without ids,
	// that may be any of the shard.
	Freed func(shard uint16, ids []mail.MessageID)
	// Wait is how long a client waits for a verdict that does not come.
	Wait time.Duration
	// Spawn runs f in a goroutine with a context that ends with the queue, or
	// reports false if none may be run any more.
	Spawn func(f func(context.Context)) bool
	Log   *slog.Logger
}

// List has the messages that this process keeps back. Its methods are safe for concurrent use;
// only Recall and Guard wait.
type List struct {
	o Options

	mu sync.Mutex
	// ids are the messages whose clients were told 451. awaited are those whose clients are
	// connected to this node and have no answer yet. pending are messages of shards that this
	// node leads, and whose clients wait on any node.
	ids, awaited, pending map[mail.MessageID]struct{}
	// watched are messages that go out though their clients were told 451.
	watched map[mail.MessageID]struct{}
	doubted map[uint16]struct{} // shards of which nothing goes out
	beyond  bool                // some are in the file alone

	// file is locked while the file is emptied. mu is not: claims wait for it, and the disk may hang.
	file sync.RWMutex

	pace func() time.Time // time.Now, but for tests
}

// New makes an empty list.
func New(o Options) *List {
	return &List{
		o:       o,
		ids:     map[mail.MessageID]struct{}{},
		awaited: map[mail.MessageID]struct{}{},
		pending: map[mail.MessageID]struct{}{},
		watched: map[mail.MessageID]struct{}{},
		doubted: map[uint16]struct{}{},
		pace:    time.Now,
	}
}

// Has reports whether the message must not be claimed by this process.
func (l *List) Has(id mail.MessageID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, told := l.ids[id]
	_, pending := l.pending[id]
	_, doubted := l.doubted[id.Shard()]
	return told || pending || doubted
}

// Len is how many messages are not settled.
func (l *List) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.ids)
}

// Keep keeps a message back, and tries in the background until it is certainly not in the
// queue, or the queue is closed. If there are too many, the next process does that. It is called
// before the client hears 451, and returns when the file has the message.
func (l *List) Keep(a *event.Accepted) {
	l.keep(a.ID, a.Submitter)
	if err := l.write(a.ID, a.Submitter); err != nil {
		l.o.Log.Error("cannot save the ID of a message that got a 451 reply; it may be delivered twice if this node restarts", "id", a.ID, "error", err)
	}
}

// keep is Keep without the file.
func (l *List) keep(id mail.MessageID, submitter event.Submitter) {
	l.hold(id, func(ctx context.Context) {
		for clock.Pause(ctx, time.Second) && !l.settle(ctx, id, submitter) {
		}
	})
}

// hold keeps a message back while settle runs, and then closes the channel. The channel is nil
// if the message is kept back already, or if there are too many.
func (l *List) hold(id mail.MessageID, settle func(context.Context)) <-chan struct{} {
	if !l.add(id) {
		return nil
	}
	settled := make(chan struct{})
	running := l.o.Spawn(func(ctx context.Context) {
		defer close(settled)
		settle(ctx)
		if ctx.Err() != nil {
			return // the next process finds it in the file
		}
		l.remove(id)
		l.o.Freed(id.Shard(), []mail.MessageID{id}) // another client may have heard that we have it
		l.emptyFile()
	})
	if !running {
		l.remove(id)
		return nil
	}
	return settled
}

func (l *List) add(id mail.MessageID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.ids[id]; known {
		return false
	}
	if len(l.ids) >= most {
		l.beyond = true
		return false
	}
	l.ids[id] = struct{}{}
	return true
}

func (l *List) remove(id mail.MessageID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.ids, id)
}

// settle tries once to make certain that the message is not in the queue.
func (l *List) settle(ctx context.Context, id mail.MessageID, submitter event.Submitter) bool {
	abandoned := event.Group{ID: id, Events: []event.Event{&event.Abandoned{Submitter: submitter}}}
	v := l.o.Shards.Propose(ctx, id.Shard(), abandoned)
	switch {
	case v.Definite() && (v.Result.OK() || v.Result == state.Conflict):
		l.o.Log.Info("settled: the message that got a 451 reply was never committed", "id", id)
		return true
	case v.NotProposed() && l.o.Gone(id):
		return true // with nothing in it
	case !v.Definite():
		return false
	}
	return l.withdraw(ctx, id)
}

// withdraw tries once to take a message out of the queue that was accepted after all.
// It reports whether there is nothing left to do.
func (l *List) withdraw(ctx context.Context, id mail.MessageID) bool {
	v := l.recall(ctx, id)
	switch {
	case !v.Definite():
		return v.NotProposed() && l.o.Gone(id)
	case v.Result == state.Stale && time.Since(id.Time()) >= state.KeyTime:
		l.watch(id)
		return true
	}
	return l.noteReached(ctx, id)
}

// recall proposes to remove a message. It is stale where the message is open and has to go out.
func (l *List) recall(ctx context.Context, id mail.MessageID) batch.Verdict {
	v := l.o.Shards.Propose(ctx, id.Shard(), event.Group{ID: id, Events: []event.Event{
		&event.Removed{By: "quorumta", Why: "its client was told to send it again", Recalled: true}}})
	if v.Definite() && v.Result.OK() {
		l.o.Log.Warn("settled: the message that got a 451 reply had been committed and has been removed", "id", id)
	}
	return v
}

// noteReached tries once to put on record who has got a message before it was withdrawn, or may
// have. It reports whether there is nothing left to do.
func (l *List) noteReached(ctx context.Context, id mail.MessageID) bool {
	v := l.o.Shards.Propose(ctx, id.Shard(), event.Group{ID: id, Events: []event.Event{&event.Doubted{Recalled: true}}})
	if v.Definite() && v.Result.OK() {
		l.o.Log.Warn("settled: the message that got a 451 reply had already been sent and may arrive twice", "id", id)
	}
	return v.Definite() && v.Result != state.Late || v.NotProposed() && l.o.Gone(id)
}
