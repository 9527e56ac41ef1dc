package admin

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
)

// ClearSocket removes a stale socket that a dead process left at path. If anything else is there, it returns
// an error that refers to the socket by name.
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
	case !errors.Is(err, syscall.ECONNREFUSED): // another socket type, or another user's socket
		return fmt.Errorf("cannot replace the existing %s %s, because another process may be using it: %w", name, path, err)
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("cannot remove the stale %s: %w", name, err)
	}
	return nil
}
