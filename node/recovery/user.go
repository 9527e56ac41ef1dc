package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"quorumta/config"
	"quorumta/internal/runas"
)

// dataOwner returns the user who must own the files that root writes for the node: the configured user, or
// else the owner of the data directory, since systemd may start the node as that user. A missing data
// directory is created, by default for the owner of its parent.
func dataOwner(f *config.File) (user runas.User, err error) {
	if os.Geteuid() != 0 {
		return runas.LookupUser("") // only root can change ownership
	}
	at := f.DataDir
	_, err = os.Stat(f.DataDir)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing {
		at = filepath.Dir(f.DataDir)
		if err := errors.Join(os.MkdirAll(at, 0o755), os.Mkdir(f.DataDir, 0o700)); err != nil {
			return user, fmt.Errorf("cannot create the data directory: %w", err)
		}
	}
	if f.User == "" {
		user, err = runas.FileOwner(at)
	} else {
		user, err = runas.LookupUser(f.User)
		if err != nil {
			err = f.ErrorAt("user", err.Error())
		}
	}
	if err != nil || !missing {
		return user, err
	}
	return user, user.Chown(f.DataDir)
}
