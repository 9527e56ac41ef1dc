package rollout

import (
	"context"

	"quorumta/internal/goroutine"
)

// CaughtUp reports whether the node has applied, or failed to apply, the pushes and rollbacks that it missed
// before it started or last called Resync.
func (r *Manager) CaughtUp() bool {
	return r.caughtUpRound.Load() == r.syncRound.Load() || r.mode() == ModeFiles
}

// IsApplying reports whether the node is fetching or loading a configuration.
func (r *Manager) IsApplying() bool { return r.applying.Load() }

// Resync makes CaughtUp false until the node has again compared its configuration with that of the control group's
// leader. The caller has noticed that the node may have missed a push. Resync does not block.
func (r *Manager) Resync() {
	r.syncRound.Add(1)
	goroutine.Signal(r.resync)
}

// runMapSync brings the cluster map up to date at the start and after each Resync, and then sends the number of that
// round to synced. It returns when ctx ends.
func (r *Manager) runMapSync(ctx context.Context, synced chan<- uint64) {
	for ctx.Err() == nil {
		round := r.syncRound.Load()
		if r.syncMap(ctx) != nil {
			continue
		}
		select {
		case synced <- round:
		case <-ctx.Done():
		}
		select {
		case <-r.resync:
		case <-ctx.Done():
		}
	}
}
