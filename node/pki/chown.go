package pki

import (
	"errors"
	"os"
	"path/filepath"

	"quorumta/internal/fileutil"
)

// ChownToDataOwner gives a file in the data directory the owner of that directory, since the node may run as another user
// than the caller.
func ChownToDataOwner(dataDir, name string) error {
	info, err := os.Stat(dataDir)
	if err != nil {
		return err
	}
	f, err := os.Open(filepath.Join(dataDir, name))
	if err != nil {
		return err
	}
	return errors.Join(fileutil.ChownLike(f, info), f.Close())
}
