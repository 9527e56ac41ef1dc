package rollout

import (
	"context"
	"fmt"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
)

// checkReadable returns an error if the digests in h are still encrypted. A full node that lacks their key gets them
// from another node, shortly after the map.
func (r *Manager) checkReadable(h *history) error {
	for _, x := range []control.Item{h.newest, h.trial.item, r.o.Node.Map().NewestItem(outdatedItem)} {
		if x.IsMetadataEncrypted() && !r.isRestrictedWitness() {
			return errutil.Mark(fmt.Errorf("cannot read the stored configurations: %w", &encryption.MissingKeyError{ID: x.Key}), cluster.ErrNoContent)
		}
	}
	return nil
}

// syncMap is SyncMap, and also waits until the history is readable.
func (r *Manager) syncMap(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	if err := r.SyncMap(ctx); err != nil {
		return err
	}
	for {
		changed := r.o.Node.MapChanged()
		err := r.checkReadable(r.history())
		if err == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return err
		}
	}
}
