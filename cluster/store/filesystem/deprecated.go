package filesystem

import "github.com/cockroachdb/pebble/v2/vfs"

// Lacking is the former name of IsMissing.
//
// Deprecated: Use [Ballast.IsMissing].
func (b *Ballast) Lacking() bool { return b.IsMissing() }

// ForgetBlobs is the former name of EvictBlobs.
//
// Deprecated: Use [EvictBlobs].
func ForgetBlobs(fs vfs.FS) vfs.FS { return EvictBlobs(fs) }

// Named is the former name of WithDamagedPath.
//
// Deprecated: Use [WithDamagedPath].
func Named(fs vfs.FS, dir string, err error) error { return WithDamagedPath(fs, dir, err) }

// KeptOpen is the former name of MaxCachedFiles.
//
// Deprecated: Use [MaxCachedFiles].
func KeptOpen() int { return MaxCachedFiles() }
