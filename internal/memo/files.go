package memo

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/internal/fileutil"
)

// Digest is the SHA-256 hash of some content.
type Digest [sha256.Size]byte

// ErrChanging reports that a file is being written, or changed while it was being read.
var ErrChanging = errors.New("the file is being written: try again")

type fileKey[F comparable] struct {
	content Digest
	format  F
}

// LoadFile returns the result of parse for the content of a regular file, and the digest of that content. s caches it by
// the content and the format, so an unchanged file is parsed once, whatever its path and however many copies of it there are.
func LoadFile[F comparable, V any](s *Store, path string, format F, parse func(raw []byte) *V) (*V, Digest, error) {
	if fileutil.IsBeingWritten(path) {
		return nil, Digest{}, ErrChanging
	}
	digest, err := s.FileDigest(path)
	if err != nil {
		return nil, digest, err
	}
	series := fmt.Sprint(filepath.Base(path), " ", format) // the versions of a file are in different directories
	v, err := CacheOf[fileKey[F], V](s).GetInSlot(series, fileKey[F]{digest, format}, func() (*V, error) {
		raw, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if sha256.Sum256(raw) != digest {
			return nil, ErrChanging
		}
		return parse(raw), nil
	})
	return v, digest, err
}

// fileVersion identifies the content of a file that has settled. Unlike the modification time, the time of the last
// status change cannot be set.
type fileVersion struct {
	device, inode     uint64
	size              int64
	modified, changed unix.Timespec
}

// hasSettled reports whether any further write would yield another fileVersion. Timestamps advance in ticks, and on
// some file systems in whole seconds.
func (v fileVersion) hasSettled() bool {
	resolution := 100 * time.Millisecond
	if v.changed.Nsec == 0 {
		resolution = 3 * time.Second
	}
	return time.Since(time.Unix(v.changed.Unix())) > resolution
}

// FileDigest returns the digest of a regular file, without holding its content in memory.
func (s *Store) FileDigest(path string) (Digest, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // a FIFO must not block
	if err != nil {
		return Digest{}, err
	}
	defer file.Close()
	version, err := versionOf(file)
	if err != nil {
		return Digest{}, err
	}
	var digest *Digest
	if version.hasSettled() {
		digest, err = CacheOf[fileVersion, Digest](s).Get(version, func() (*Digest, error) { return hashFile(file, version) })
	} else {
		digest, err = hashFile(file, version)
	}
	if err != nil {
		return Digest{}, err
	}
	return *digest, nil
}

// versionOf returns the version of an open file.
func versionOf(file *os.File) (fileVersion, error) {
	var s unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &s); err != nil {
		return fileVersion{}, &os.PathError{Op: "stat", Path: file.Name(), Err: err}
	}
	return fileVersion{uint64(s.Dev), s.Ino, s.Size, s.Mtim, s.Ctim}, nil
}

// hashFile returns the digest of an open file, whose content must keep this version.
func hashFile(file *os.File, version fileVersion) (*Digest, error) {
	h := sha256.New()
	if _, err := io.Copy(h, file); err != nil {
		return nil, err
	}
	after, err := versionOf(file)
	if err != nil {
		return nil, err
	}
	if after.size != version.size || after.modified != version.modified { // a new link changes only the status
		return nil, ErrChanging
	}
	return new(Digest(h.Sum(nil))), nil
}
