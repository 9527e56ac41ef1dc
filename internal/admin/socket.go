package admin

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
)

// ClearSocket takes a socket away that a dead process left. Whatever else has the
// path stays, and is an error, which calls the socket by the name.
func ClearSocket(path, name string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("cannot check the path of the %s: %w", name, err)
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s already exists and is not a socket; remove it or configure a different path for the %s", path, name)
	}
	c, err := net.Dial("unix", path)
	switch {
	case err == nil:
		_ = c.Close()
		return fmt.Errorf("the %s %s is in use by another process; check whether the node is already running", name, path)
	case !errors.Is(err, syscall.ECONNREFUSED): // of another kind, or another user's
		return fmt.Errorf("the %s %s was not replaced because it may be in use: %w", name, path, err)
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("cannot remove the stale %s: %w", name, err)
	}
	return nil
}
