package sim

import (
	"errors"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/fileutil"
)

// CopyFiles returns a new disk with a copy of the directory, made as a file-level backup of a running node is:
// it lists each directory once and calls pause before each file. It skips files that have disappeared by then.
func (d *Disk) CopyFiles(dir string, pause func()) (*Disk, error) {
	to := d.stalls.NewDisk()
	err := d.copyTree(to.mem, dir, pause)
	return to, errors.Join(err, fileutil.SyncDirFS(to.mem, ""))
}

// copyTree copies a file or a directory to the same path on another file system, and syncs the copy.
func (d *Disk) copyTree(to vfs.FS, path string, pause func()) error {
	info, err := d.mem.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		pause()
		return vfs.CopyAcrossFS(d.mem, path, to, path)
	}
	names, err := d.mem.List(path)
	err = errors.Join(err, to.MkdirAll(path, 0o700))
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := d.copyTree(to, d.PathJoin(path, name), pause); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fileutil.SyncDirFS(to, path)
}
