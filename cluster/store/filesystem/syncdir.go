package filesystem

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/fileutil"
)

// SyncDir makes the entries of a directory durable. Its error names the directory.
func SyncDir(fs vfs.FS, dir string) error {
	if err := fileutil.SyncDirFS(fs, dir); err != nil {
		return fmt.Errorf("cannot flush the directory %s to disk: %w", dir, err)
	}
	return nil
}
