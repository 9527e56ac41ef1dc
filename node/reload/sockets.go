package reload

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"quorumta/config"
)

// checkUnixSockets returns an error if this process could not create a Unix socket of f, other than the known ones.
// starting means that root or systemd has already had its chance to create the admin socket's directory.
func checkUnixSockets(f *config.File, known []string, starting bool) error {
	adminSocketDir := filepath.Dir(f.Admin.Socket)
	_, err := os.Stat(adminSocketDir)
	dirWillBeCreated := errors.Is(err, fs.ErrNotExist) && !starting && (f.User != "" || adminSocketDir == filepath.Dir(config.Defaults().Admin.Socket))
	for _, path := range listenAddresses(f) {
		if !filepath.IsAbs(path) || slices.Contains(known, path) || (dirWillBeCreated && filepath.Dir(path) == adminSocketDir) {
			continue
		}
		if err := probeSocket(path); err != nil {
			return fmt.Errorf("cannot create the socket %s: %w", path, err)
		}
	}
	return nil
}

// probeSocket returns an error if this process could not create a socket at path, with any missing directories.
func probeSocket(path string) error {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() != fs.ModeSocket {
		return errors.New("another file has that name")
	}
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		if err := unix.Access(dir+"/.", unix.W_OK); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
}
