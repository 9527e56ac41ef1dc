package salvage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/cluster/store/backup"
	"quorumta/internal/config"
	"quorumta/internal/system/encryption"
	"quorumta/internal/system/errmark"
	"quorumta/node/internal/runas"
)

// loadKeys returns the node's encryption keys. Unless ignoreMissing is set, it fails if they lack any that the
// data, which what names, needs.
func loadKeys(f *config.File, needed []encryption.KeyID, what string, ignoreMissing bool) (*encryption.Ring, error) {
	if len(needed) == 0 {
		return nil, nil
	}
	ring, err := runas.KeySource(f).Load(context.Background()) // a key command has its own timeout
	missing := slices.DeleteFunc(slices.Clone(needed), func(id encryption.KeyID) bool { return slices.Contains(ring.IDs(), id) })
	if len(missing) == 0 || ignoreMissing {
		return ring, nil
	}
	return nil, errors.Join(errmark.With(fmt.Errorf("nothing was changed, because %s needs encryption keys that this node lacks: %s. "+
		"Provide them through encryption.key_file or encryption.key_command in %s. If they are lost, add --ignore-missing-keys; the mail that they encrypt cannot be delivered",
		what, backup.ListKeys(missing), f.Path()), encryption.ErrNoKey), err)
}
