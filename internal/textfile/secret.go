package textfile

import (
	"io/fs"
	"syscall"
)

// IsExposed reports whether the permissions of a secret file grant access to anyone but its owner. A file
// owned by root may be group-readable, which is how Kubernetes and Debian's ssl-cert group provide secrets.
func IsExposed(info fs.FileInfo) bool {
	exposedBits := info.Mode().Perm() & 0o077
	if s, ok := info.Sys().(*syscall.Stat_t); ok && s.Uid == 0 {
		exposedBits &^= 0o040
	}
	return exposedBits != 0
}
