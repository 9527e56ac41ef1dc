// Package unconfirmed withholds unconfirmed messages: those that were given up while the commit outcome was unknown.
// Such a message may be committed after all. The client's retry after a 451 reply, or the copy in the fallback queue,
// would then be a duplicate.
//
// The process that gave up does not claim the message, and keeps trying to abandon or remove it.
// Recipients who already have it are recorded as in doubt. A new leader asks all nodes for such messages
// before it delivers anything, and also withholds messages whose clients are still waiting.
//
// The list is stored in a file and survives a restart. A List is safe for concurrent use.
package unconfirmed

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// Method is the RPC that lists a node's unconfirmed messages of a shard.
	Method = "queue.unsettled"
	// maxMessages limits each in-memory set.
	maxMessages = 65536
	// downNodeTimeout is how long a new leader waits for nodes that may be down, and liveNodeTimeout for responsive ones.
	downNodeTimeout = 300 * time.Millisecond
	liveNodeTimeout = 2 * time.Second
)

// Options configures a List. Every field except File is required, and the functions must be safe for
// concurrent use.
type Options struct {
	// File stores the list; "" keeps it in memory only.
	File string
	// Shards commits the events that abandon or remove messages.
	Shards batch.Shards
	// IsShardGone reports whether the message's shard no longer exists.
	IsShardGone func(mail.MessageID) bool
	Members     rpc.Members
	// OnReleased is called when messages are no longer withheld. Without ids, that may be any of the shard.
	OnReleased func(shard uint16, ids []mail.MessageID)
	// SubmitTimeout is the longest that a client waits for a verdict.
	SubmitTimeout time.Duration
	// Spawn runs f in a goroutine with a context that ends with the queue, or
	// reports false if none may be run any more.
	Spawn func(f func(context.Context)) bool
	Log   *slog.Logger
}

// List holds the messages that this process withholds. It is safe for concurrent use.
type List struct {
	o Options

	mu sync.Mutex
	// unconfirmed are the unconfirmed messages. awaited are those whose clients are waiting on this
	// node. pending are those of locally led shards whose clients are waiting on any node.
	unconfirmed, awaited, pending map[mail.MessageID]struct{}
	// watched are unconfirmed messages that are delivered anyway.
	watched        map[mail.MessageID]struct{}
	withheldShards map[uint16]struct{} // shards that are withheld entirely
	overflowed     bool                // some messages are only in the file

	// fileMu is locked while the file is emptied. mu is not, because claims need it and the disk may hang.
	fileMu sync.RWMutex

	now func() time.Time // time.Now, but for tests
}

// New makes an empty list.
func New(o Options) *List {
	return &List{
		o:              o,
		unconfirmed:    map[mail.MessageID]struct{}{},
		awaited:        map[mail.MessageID]struct{}{},
		pending:        map[mail.MessageID]struct{}{},
		watched:        map[mail.MessageID]struct{}{},
		withheldShards: map[uint16]struct{}{},
		now:            time.Now,
	}
}

// Has reports whether the message must not be claimed by this process.
func (l *List) Has(id mail.MessageID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, isUnconfirmed := l.unconfirmed[id]
	_, pending := l.pending[id]
	_, withheld := l.withheldShards[id.Shard()]
	return isUnconfirmed || pending || withheld
}

// Len returns the number of unconfirmed messages.
func (l *List) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.unconfirmed)
}

// WithholdUnconfirmed withholds a message, writes it to the file, and resolves it in the background. If the list is full,
// that is left to the next process. Call it before replying to the client.
func (l *List) WithholdUnconfirmed(a *event.Accepted) {
	l.startResolving(a.ID, a.Submitter)
	if err := l.appendToFile(a.ID, a.Submitter); err != nil {
		l.o.Log.Error("cannot save the ID of a message with an unconfirmed commit; it may be delivered twice if this node restarts", "id", a.ID, "error", err)
	}
}

// startResolving withholds a message and tries every second to get it out of the queue.
func (l *List) startResolving(id mail.MessageID, submitter event.Submitter) {
	l.withholdWhile(id, func(ctx context.Context) {
		for timeutil.Sleep(ctx, time.Second) && !l.tryResolve(ctx, id, submitter) {
		}
	})
}

// withholdWhile withholds a message while resolve runs, and then closes the channel. It returns nil if the
// message is already withheld or the list is full.
func (l *List) withholdWhile(id mail.MessageID, resolve func(context.Context)) <-chan struct{} {
	if !l.add(id) {
		return nil
	}
	done := make(chan struct{})
	running := l.o.Spawn(func(ctx context.Context) {
		defer close(done)
		resolve(ctx)
		if ctx.Err() != nil {
			return // the next process finds it in the file
		}
		l.remove(id)
		l.o.OnReleased(id.Shard(), []mail.MessageID{id}) // a resubmission may have been acknowledged
		l.emptyFile()
	})
	if !running {
		l.remove(id)
		return nil
	}
	return done
}

// add adds a message to the list. It returns false if it is already there or the list is full.
func (l *List) add(id mail.MessageID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.unconfirmed[id]; known {
		return false
	}
	if len(l.unconfirmed) >= maxMessages {
		l.overflowed = true
		return false
	}
	l.unconfirmed[id] = struct{}{}
	return true
}

// remove deletes a message from the list.
func (l *List) remove(id mail.MessageID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.unconfirmed, id)
}

// tryResolve tries once to abandon or remove the message, and reports whether it is resolved.
func (l *List) tryResolve(ctx context.Context, id mail.MessageID, submitter event.Submitter) bool {
	abandoned := event.Group{ID: id, Events: []event.Event{&event.Abandoned{Submitter: submitter}}}
	v := l.o.Shards.Propose(ctx, id.Shard(), abandoned)
	switch {
	case v.IsDefinite() && (v.Result.OK() || v.Result == state.Conflict):
		l.o.Log.Info("settled: the message with an unconfirmed commit was never committed", "id", id)
		return true
	case v.NotProposed() && l.o.IsShardGone(id):
		return true // a shard is removed only when empty
	case !v.IsDefinite():
		return false
	}
	return l.withdraw(ctx, id)
}

// withdraw tries once to remove a message that was accepted after all, and reports whether it is resolved.
func (l *List) withdraw(ctx context.Context, id mail.MessageID) bool {
	v := l.proposeRemoval(ctx, id)
	switch {
	case !v.IsDefinite():
		return v.NotProposed() && l.o.IsShardGone(id)
	case v.Result == state.Stale && time.Since(id.Time()) >= state.DeduplicationTTL:
		l.watchUntilCompleted(id)
		return true
	}
	return l.recordInDoubt(ctx, id)
}

// proposeRemoval proposes to remove a message. The result is Stale if it must be delivered.
func (l *List) proposeRemoval(ctx context.Context, id mail.MessageID) batch.Verdict {
	v := l.o.Shards.Propose(ctx, id.Shard(), event.Group{ID: id, Events: []event.Event{
		&event.Removed{By: "quorumta", Reason: "its commit could not be confirmed in time", Withdrawn: true}}})
	if v.IsDefinite() && v.Result.OK() {
		l.o.Log.Warn("settled: the message with an unconfirmed commit had been committed and has been removed", "id", id)
	}
	return v
}

// recordInDoubt tries once to record which recipients may already have the message, and reports whether that is
// done.
func (l *List) recordInDoubt(ctx context.Context, id mail.MessageID) bool {
	v := l.o.Shards.Propose(ctx, id.Shard(), event.Group{ID: id, Events: []event.Event{&event.InDoubt{Withdrawn: true}}})
	if v.IsDefinite() && v.Result.OK() {
		l.o.Log.Warn("settled: the message with an unconfirmed commit had already been sent and may arrive twice", "id", id)
	}
	return (v.IsDefinite() && v.Result != state.WrongTerm) || (v.NotProposed() && l.o.IsShardGone(id))
}
