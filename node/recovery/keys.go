package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/cluster/store/backup"
	"quorumta/config"
	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
	"quorumta/node/sandbox"
)

// loadKeys returns the node's encryption keys. Unless ignoreMissing is set, it fails if a needed key is missing.
// dataName describes the encrypted data in that error. A failure to load keys matters only if one is missing.
func loadKeys(f *config.File, needed []encryption.KeyID, dataName string, ignoreMissing bool) (*encryption.Ring, error) {
	if len(needed) == 0 {
		return nil, nil
	}
	ring, loadErr := sandbox.KeySource(f).Load(context.Background()) // a key command has its own timeout
	missing := slices.DeleteFunc(slices.Clone(needed), func(id encryption.KeyID) bool { return slices.Contains(ring.IDs(), id) })
	if len(missing) == 0 || ignoreMissing {
		return ring, nil
	}
	err := fmt.Errorf("nothing was changed, because %s needs encryption keys that this node lacks: %s. "+
		"Provide them through encryption.key_file or encryption.key_command in %s. If they are lost, add --ignore-missing-keys; the mail that they encrypt cannot be delivered",
		dataName, backup.ListKeys(missing), f.Path())
	return nil, errors.Join(errutil.Mark(err, encryption.ErrNoKey), loadErr)
}
