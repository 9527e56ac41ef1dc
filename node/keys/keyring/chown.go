package keyring

import (
	"errors"
	"os"
	"path/filepath"

	"quorumta/internal/system/atomicfile"
)

// Lend gives a file in the data directory the owner of that directory, since the node may run as another user
// than the caller.
func Lend(data, name string) error {
	info, err := os.Stat(data)
	if err != nil {
		return err
	}
	f, err := os.Open(filepath.Join(data, name))
	if err != nil {
		return err
	}
	return errors.Join(atomicfile.ChownLike(f, info), f.Close())
}
