package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"quorumta/internal/runas"
)

// nobody is the user that writes mailboxes that would otherwise belong to root.
const nobody = "nobody"

// asMailboxOwner opens a Maildir and runs f on it, for a node that runs as root with no user configured. f
// runs as the owner of the mailbox or, if that is missing, of its nearest existing ancestor; or as nobody if
// that owner is root. As root it only opens directories, and creates or chowns root's own.
func asMailboxOwner(box string, f func(*os.Root) error) error {
	at, uid, err := nearestExisting(box)
	if err != nil {
		return err
	}
	name := strconv.Itoa(uid)
	if uid == 0 {
		name = nobody
	}
	runAs, err := runas.LookupUser(name)
	if err != nil {
		return fmt.Errorf("%w: cannot deliver as the owner of %s: %w; set \"user: NAME\" on the transport", errMisconfigured, at, err)
	}
	found, err := os.OpenRoot(at)
	if err != nil {
		return err
	}
	defer func() { _ = found.Close() }()
	root := found
	if at != box {
		relative := strings.TrimPrefix(strings.TrimPrefix(box, at), "/")
		create := func() error { return mkdirAllIn(found, relative) }
		if uid != 0 {
			err = runAs.Do(create)
		} else {
			err = create()
		}
		if err != nil {
			return err
		}
		root, err = found.OpenRoot(relative)
		if err != nil {
			return err
		}
		defer func() { _ = root.Close() }()
	}
	if uid == 0 {
		for _, name := range []string{".", "tmp", "new", "cur"} {
			if err := chownRootDir(root, name, runAs); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return runAs.Do(func() error { return f(root) })
}

// nearestExisting returns box or its nearest existing ancestor, and the UID of its owner.
func nearestExisting(box string) (at string, uid int, err error) {
	for at = box; ; at = filepath.Dir(at) {
		err := checkSymlinkOwner(at)
		if errors.Is(err, fs.ErrNotExist) && at != "/" {
			continue
		}
		if err != nil {
			return at, 0, err
		}
		info, err := os.Stat(at)
		if err != nil {
			return at, 0, err
		}
		return at, int(info.Sys().(*syscall.Stat_t).Uid), nil
	}
}

// mkdirAllIn creates a directory and its parents under root, and syncs them so that they survive power loss.
func mkdirAllIn(root *os.Root, name string) error {
	if parent := path.Dir(name); parent != "." {
		if err := mkdirAllIn(root, parent); err != nil {
			return err
		}
	}
	if err := root.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDirIn(root, path.Dir(name))
}

// chownRootDir changes the owner of a directory to runAs if it belongs to root.
func chownRootDir(root *os.Root, name string, runAs runas.User) error {
	d, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }()
	info, err := d.Stat()
	if err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		return err
	}
	return d.Chown(runAs.UID(), -1)
}
