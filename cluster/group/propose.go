package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/internal/errutil"
)

// enqueueTimeout limits how long a proposal waits for Raft's main loop.
const enqueueTimeout = 2 * time.Second

// Propose commits and applies an entry, and returns the machine's results. It returns ErrNotLeader, having
// proposed nothing, if this node is not the active leader in term, and ErrUnknownOutcome if the entry may or
// may not commit. The log takes ownership of data even on failure, so the caller must not modify it. If the
// span in ctx is sampled, followers record child spans.
func (g *Group) Propose(ctx context.Context, term uint64, data []byte) ([]Result, error) {
	if len(data) > MaxEntry {
		return nil, fmt.Errorf("%w (it has %d bytes)", ErrTooLarge, len(data))
	}
	release := func() {}
	if n := int64(len(data)); n >= largeEntryBytes {
		if err := g.inFlight.Acquire(ctx, n); err != nil {
			return nil, errutil.Mark(fmt.Errorf("too many writes are waiting to be committed: %w", err), ErrNotLeader)
		}
		release = func() { g.inFlight.Release(n) }
	}
	r, err := g.replica()
	if err == nil && (!r.isActiveLeader(term) || !r.transfers.BeginProposal()) {
		err = ErrNotLeader
	}
	if err != nil {
		release()
		return nil, err
	}
	defer r.transfers.EndProposal()
	start := time.Now()
	resp, err := r.propose(ctx, raft.Log{Data: data, Extensions: encodeSpans(ctx)}, release)
	if err != nil {
		return nil, err
	}
	done, ok := resp.(applyResponse)
	if !ok {
		return nil, fmt.Errorf("%w: this node's replica of the shard has stopped", ErrUnknownOutcome)
	}
	g.metrics.recordCommit(ctx, time.Since(start))
	return done.Results, nil
}

// isActiveLeader reports whether this node is the active leader in term and has a valid lease.
func (r *replica) isActiveLeader(term uint64) bool {
	return term != 0 && r.activeTerm.Load() == term && r.isRaftLeader(term) && r.lease.IsValid(term, time.Now())
}

// propose submits an entry to Raft and waits for the state machine's response. release, if not nil, is called
// when Raft is done with the entry.
func (r *replica) propose(ctx context.Context, entry raft.Log, release func()) (resp any, err error) {
	var future raft.ApplyFuture
	_, err = r.awaitThen(ctx, release, func() raft.Future {
		future = r.raft.ApplyLog(entry, enqueueTimeout)
		return future
	})
	if err != nil {
		return nil, r.classifyError(err)
	}
	if err := r.g.o.StoreErr(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return future.Response(), nil
}

// classifyError wraps a Raft error in ErrNotLeader if nothing was proposed, and otherwise in ErrUnknownOutcome
// (PROTOCOL 19).
func (r *replica) classifyError(err error) error {
	r.reopenIfTransferStuck(err)
	for _, notProposedErr := range []error{raft.ErrNotLeader, raft.ErrEnqueueTimeout, raft.ErrLeadershipTransferInProgress, errClosing} {
		if errors.Is(err, notProposedErr) {
			return fmt.Errorf("%w: %w", ErrNotLeader, err)
		}
	}
	return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
}

// Barrier returns when this node, as the leader, has applied every entry committed before the call. It returns
// the same errors as Propose.
func (g *Group) Barrier(ctx context.Context) error {
	r, err := g.replica()
	if err != nil {
		return err
	}
	if !r.isActiveLeader(r.activeTerm.Load()) {
		return ErrNotLeader
	}
	if _, err := r.await(ctx, func() raft.Future { return r.raft.Barrier(enqueueTimeout) }); err != nil {
		return r.classifyError(err)
	}
	return nil
}

// errClosing means that the replica is closing and nothing was submitted to Raft.
var errClosing = errors.New("this node's replica of the shard is shutting down")

// await calls start and waits until the returned future completes or ctx is done. It returns the entry's index
// if the future has one.
func (r *replica) await(ctx context.Context, start func() raft.Future) (uint64, error) {
	return r.awaitThen(ctx, nil, start)
}

// awaitThen is like await, but also calls onComplete when the future completes, which can be long after ctx is done.
func (r *replica) awaitThen(ctx context.Context, onComplete func(), start func() raft.Future) (uint64, error) {
	if !r.futures.Begin() {
		if onComplete != nil {
			onComplete()
		}
		return 0, errClosing
	}
	type resp struct {
		index uint64
		err   error
	}
	done := make(chan resp, 1)
	go func() {
		defer r.futures.Done()
		future := start()
		a := resp{err: future.Error()}
		if indexed, ok := future.(raft.IndexFuture); ok && a.err == nil {
			a.index = indexed.Index()
		}
		if onComplete != nil {
			onComplete()
		}
		done <- a
	}()
	select {
	case a := <-done:
		return a.index, a.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
