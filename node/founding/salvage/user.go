package salvage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"quorumta/delivery/transport/owner"
	"quorumta/internal/config"
)

// userOf is as whom the node runs, to whom all must belong that root writes for it: the
// user of its configuration or, for systemd may begin it as somebody, whose data directory
// it is. One that is missing is made, as the folder's that it is in.
func userOf(f *config.File) (user owner.Owner, err error) {
	if os.Geteuid() != 0 {
		return owner.Lookup("") // who can give nothing away
	}
	at := f.Data
	_, err = os.Stat(f.Data)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing {
		at = filepath.Dir(f.Data)
		if err := errors.Join(os.MkdirAll(at, 0o755), os.Mkdir(f.Data, 0o700)); err != nil {
			return user, fmt.Errorf("cannot create the data directory: %w", err)
		}
	}
	if f.User == "" {
		user, err = owner.Of(at)
	} else if user, err = owner.Lookup(f.User); err != nil {
		err = f.Fault("user", err.Error())
	}
	if err != nil || !missing {
		return user, err
	}
	return user, user.Take(f.Data)
}
