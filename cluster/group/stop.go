package group

import (
	"context"
	"errors"
	"fmt"
)

// waitForResume marks the replica as stopped, and blocks until Resume or Stop is called or ctx is done.
func (g *Group) waitForResume(ctx context.Context, reason error) {
	g.o.Log.Error("the shard's replica has stopped", "shard", g.o.Shard, "err", reason)
	g.mu.Lock()
	g.stopErr = reason
	g.mu.Unlock()
	halted := g.halted
	if g.isHalted() {
		halted = nil // Stop has already been called
	}
	select {
	case <-g.wake:
		g.o.Log.Info("resuming the shard's replica", "shard", g.o.Shard)
		g.fsm.ClearFailure()
		g.mu.Lock()
		g.stopErr = nil
		g.mu.Unlock()
	case <-halted:
	case <-ctx.Done():
	}
}

// Err returns why the replica has stopped, or nil while it runs. After store.ErrDamaged the replica must be
// rebuilt from the others. After a *EntryPanicError the entry must be skipped.
func (g *Group) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopErr
}

// isHalted reports whether Stop has been called.
func (g *Group) isHalted() bool {
	select {
	case <-g.halted:
		return true
	default:
		return false
	}
}

// Resume reopens a stopped replica after the cause has been removed, for example by skipping the entry. It
// fails if the replica has not stopped, or was stopped by Stop.
func (g *Group) Resume() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.haltErr != nil:
		return fmt.Errorf("%w permanently: %w", ErrStopped, g.haltErr)
	case g.stopErr == nil:
		return errors.New("cannot resume this node's replica of the shard: it is not stuck at a Raft log entry")
	}
	select {
	case g.wake <- struct{}{}:
	default: // a resume is already pending
	}
	return nil
}

// Stop closes the replica for the rest of this process's life. Its state can still be read.
func (g *Group) Stop(reason error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.haltErr != nil {
		return
	}
	g.haltErr = reason
	close(g.halted)
}
