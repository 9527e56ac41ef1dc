package keyring

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Lend gives a file in the data directory the owner of that directory, since the node may run as another user
// than the caller.
func Lend(data, name string) error {
	like, err := os.Stat(data)
	if err != nil {
		return err
	}
	f, err := os.Open(filepath.Join(data, name))
	if err != nil {
		return err
	}
	return errors.Join(chownLike(f, like), f.Close())
}

// chownLike gives f the owner and group of like.
func chownLike(f *os.File, like fs.FileInfo) error {
	s, ok := like.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return f.Chown(int(s.Uid), int(s.Gid))
}
