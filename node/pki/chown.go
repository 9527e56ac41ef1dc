package pki

import (
	"errors"
	"os"
	"path/filepath"

	"quorumta/internal/fileutil"
)

// ChownToDataOwner gives a file in the data directory the owner of that directory, since the node may run as another user
// than the caller.
func ChownToDataOwner(data, name string) error {
	info, err := os.Stat(data)
	if err != nil {
		return err
	}
	f, err := os.Open(filepath.Join(data, name))
	if err != nil {
		return err
	}
	return errors.Join(fileutil.ChownLike(f, info), f.Close())
}
