package group

import (
	"runtime/debug"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
)

// savePoison logs and saves an entry that panicked, and returns the resulting *EntryPanicError.
func (f *FSM) savePoison(l *raft.Log, panicked any) error {
	f.log.Error("internal error while applying a Raft log entry", "entry", l.Index, "panic", panicked, "stack", string(debug.Stack()))
	e := &EntryPanicError{Index: l.Index, Panic: panicked}
	if f.o.SavePoison == nil {
		return e
	}
	var err error
	e.Path, err = f.o.SavePoison(f.o.Shard, l.Index, l.Data)
	if err != nil {
		f.log.Error("failed to save a copy of the log entry that could not be applied", "entry", l.Index, "err", err)
	}
	return e
}

// apply passes an entry to the machine's Apply, or to its Skipped if the cluster has decided to skip it.
func (f *FSM) apply(u *store.Update, e Entry) []Result {
	if f.o.ShouldSkip == nil || !f.o.ShouldSkip(e.Index) {
		return f.o.Machine.Apply(u, u, e)
	}
	f.log.Warn("skipping a log entry", "entry", e.Index, "bytes", len(e.Data))
	f.o.OnSkipped()
	return f.o.Machine.Skipped(u, u, e)
}

// ClearFailure clears a failure, so that applying resumes from the stored state.
func (f *FSM) ClearFailure() {
	f.mu.Lock()
	defer f.mu.Unlock()
	select {
	case <-f.fatal:
	default:
	}
	f.failed.Store(false)
}

// Failed reports whether the FSM has stopped applying entries. ClearFailure resets it.
func (f *FSM) Failed() bool { return f.failed.Load() }

// Failures returns a channel that receives the cause each time the FSM fails.
func (f *FSM) Failures() <-chan error { return f.fatal }
