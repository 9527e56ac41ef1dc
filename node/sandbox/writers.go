package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"quorumta/internal/runas"
)

// maxResolvedLinks is the number of symbolic links that Linux follows in one path.
const maxResolvedLinks = 40

// writerKind says which accounts a writer stands for.
type writerKind int

const (
	oneUser writerKind = iota
	oneGroup
	anyUser
)

// pathWriter is a set of accounts besides root that can modify or replace path.
type pathWriter struct {
	path string
	kind writerKind
	id   int // the user or group
}

// includes reports whether an account is in the set.
func (w pathWriter) includes(account runas.User) bool {
	switch w.kind {
	case oneUser:
		return account.UID() == w.id
	case oneGroup:
		c := account.Credential()
		return c != nil && slices.Contains(c.Groups, uint32(w.id))
	}
	return true
}

// String describes the writer in a clause.
func (w pathWriter) String() string {
	switch w.kind {
	case oneUser:
		return fmt.Sprintf("the user with UID %d can modify %s", w.id, w.path)
	case oneGroup:
		return fmt.Sprintf("the group with GID %d can modify %s", w.id, w.path)
	}
	return "other users can modify " + w.path
}

// findWriters returns the writers of the files, and of the directories and links that lead to them.
func findWriters(paths []string) (all []pathWriter, err error) {
	for _, path := range paths {
		absolute, err := filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		found, err := writersAlong(absolute)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// writersAlong resolves an absolute path as the kernel does, and returns the writers of each step.
func writersAlong(path string) (found []pathWriter, err error) {
	dir := "/"
	shared := false // others can create entries in dir
	links := 0
	for rest := strings.Split(path, "/"); len(rest) > 0; {
		next := filepath.Join(dir, rest[0])
		rest = rest[1:]
		info, err := os.Lstat(next)
		if errors.Is(err, fs.ErrNotExist) {
			if shared {
				found = append(found, pathWriter{path: next, kind: anyUser})
			}
			return found, nil
		}
		if err != nil {
			return nil, err
		}
		found = append(found, writersOf(next, info)...)
		if info.Mode().Type() != fs.ModeSymlink {
			dir = next
			shared = info.Mode()&fs.ModeSticky != 0
			continue
		}
		target, err := os.Readlink(next)
		if err != nil {
			return nil, err
		}
		links++
		if links > maxResolvedLinks {
			return nil, fmt.Errorf("%s: %w", path, syscall.ELOOP)
		}
		if filepath.IsAbs(target) {
			dir = "/"
		}
		rest = append(strings.Split(target, "/"), rest...)
	}
	return found, nil
}

// writersOf returns the writers of one file, directory or link.
func writersOf(path string, info fs.FileInfo) (found []pathWriter) {
	const groupWrite, otherWrite = 0o020, 0o002
	stat := info.Sys().(*syscall.Stat_t)
	if stat.Uid != 0 {
		found = append(found, pathWriter{path, oneUser, int(stat.Uid)})
	}
	mode := info.Mode()
	// A link has no permissions. In a sticky directory such as /tmp, users can replace only their own entries.
	if mode.Type() == fs.ModeSymlink || (mode.IsDir() && mode&fs.ModeSticky != 0) {
		return found
	}
	switch {
	case mode&otherWrite != 0, mode&groupWrite != 0 && hasACL(path):
		found = append(found, pathWriter{path: path, kind: anyUser})
	case mode&groupWrite != 0 && stat.Gid != 0:
		found = append(found, pathWriter{path, oneGroup, int(stat.Gid)})
	}
	return found
}

// hasACL reports whether a file has an access control list, whose entries can have the permissions of its group.
func hasACL(path string) bool {
	size, err := syscall.Getxattr(path, "system.posix_acl_access", nil)
	return err == nil && size > 0
}
