package group

import (
	"context"
)

// Checkpoint proposes an entry at which every replica computes a digest of its state, and returns the
// identifier to pass to DigestAt. This node must be the leader.
func (g *Group) Checkpoint(ctx context.Context, id [16]byte, deep bool) ([]byte, error) {
	r, err := g.replica()
	if err != nil {
		return nil, err
	}
	entry := newCheckpointEntry(id, deep)
	if _, err := r.propose(ctx, entry, nil); err != nil {
		return nil, err
	}
	return entry.Extensions, nil
}

// DigestAt waits until this replica has applied the checkpoint, and returns its digest there.
func (g *Group) DigestAt(ctx context.Context, checkpoint []byte) (Digest, error) {
	return g.fsm.Digests.Wait(ctx, checkpoint)
}
