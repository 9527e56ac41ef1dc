package sim

import (
	"errors"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// CopyFiles returns a new disk with a copy of the directory, made as a file-level backup of a running node is:
// it lists each directory once and calls pause before each file. It skips files that have disappeared by then.
func (d *Disk) CopyFiles(dir string, pause func()) (*Disk, error) {
	to := d.stalls.NewDisk()
	err := d.copyTree(to.mem, dir, pause)
	return to, errors.Join(err, syncDir(to.mem, ""))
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
	return syncDir(to, path)
}

func syncDir(fs vfs.FS, path string) error {
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
