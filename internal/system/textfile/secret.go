package textfile

import (
	"io/fs"
	"syscall"
)

// Shared reports whether a file with a secret can be read by others than it should. Its owner alone
// may read it. Of root's files the group may, too: so the node's user gets them from Kubernetes, and
// from Debian's group ssl-cert.
func Shared(info fs.FileInfo) bool {
	open := info.Mode().Perm() & 0o077
	if s, ok := info.Sys().(*syscall.Stat_t); ok && s.Uid == 0 {
		open &^= 0o040
	}
	return open != 0
}
