package maildir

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

	"quorumta/delivery/transport/local"
	"quorumta/delivery/transport/owner"
)

// nobody writes the mailboxes that would else be root's.
const nobody = "nobody"

// asKeeper runs f with a recipient's Maildir open where a node runs as root and the
// configuration names no user: as who has the mailbox, or the nearest folder above one
// that is to be made, and as nobody where that is root. Root only opens folders, and
// gives those away that are its own.
func asKeeper(box string, f func(*os.Root) error) error {
	at, uid, err := nearest(box)
	if err != nil {
		return err
	}
	name := strconv.Itoa(uid)
	if uid == 0 {
		name = nobody
	}
	who, err := owner.Lookup(name)
	if err != nil {
		return fmt.Errorf("%w: %s: %w; set user: NAME on the transport", local.ErrSetup, at, err)
	}
	found, err := os.OpenRoot(at)
	if err != nil {
		return err
	}
	defer func() { _ = found.Close() }()
	root := found
	if at != box {
		below := strings.TrimPrefix(strings.TrimPrefix(box, at), "/")
		makeIt := func() error { return makeBelow(found, below) }
		if uid != 0 {
			err = who.Do(makeIt)
		} else {
			err = makeIt()
		}
		if err != nil {
			return err
		}
		if root, err = found.OpenRoot(below); err != nil {
			return err
		}
		defer func() { _ = root.Close() }()
	}
	if uid == 0 {
		for _, name := range []string{".", "tmp", "new", "cur"} {
			if err := giveAway(root, name, who); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return who.Do(func() error { return f(root) })
}

// nearest is the mailbox, or the nearest folder above it that is there, and whose it is.
func nearest(box string) (at string, uid int, err error) {
	for at = box; ; at = filepath.Dir(at) {
		err := rootsLink(at)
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

// makeBelow makes a folder and those above it, so that they survive the loss of power.
func makeBelow(root *os.Root, name string) error {
	if above := path.Dir(name); above != "." {
		if err := makeBelow(root, above); err != nil {
			return err
		}
	}
	if err := root.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncFolder(root, path.Dir(name))
}

// giveAway gives a folder of root's to another user.
func giveAway(root *os.Root, name string, who owner.Owner) error {
	d, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }()
	info, err := d.Stat()
	if err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		return err
	}
	return d.Chown(who.UID(), -1)
}
