package fileutil

import (
	"io/fs"
	"os"
	"syscall"
	"time"
)

// Stamp identifies one version of a file, and can be compared with ==. The inode reveals a replacement that
// has the same size and modification time, as deployment tools produce. The zero Stamp matches no file.
type Stamp struct {
	Size     int64
	Inode    uint64
	modified int64 // Unix nanoseconds
}

// StampOf returns the stamp of the file that info describes.
func StampOf(info fs.FileInfo) Stamp {
	s := Stamp{Size: info.Size(), modified: info.ModTime().UnixNano()}
	if sys, ok := info.Sys().(*syscall.Stat_t); ok {
		s.Inode = sys.Ino
	}
	return s
}

// ReadStamp returns the stamp of the file at path, following symbolic links. On error, the stamp is zero.
func ReadStamp(path string) (Stamp, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Stamp{}, err
	}
	return StampOf(info), nil
}

// ModifiedWithin reports whether the file was modified in the period before now, and so may still be being
// written. A modification time in the future does not count.
func (s Stamp) ModifiedWithin(period time.Duration, now time.Time) bool {
	age := now.Sub(time.Unix(0, s.modified))
	return age >= 0 && age < period
}
