// Package durable is a public wrapper around internal/system/atomicfile, which this module uses directly. It
// creates and replaces small files so that they survive a power loss.
package durable

import "quorumta/internal/system/atomicfile"

// Create writes a new file with mode 0600. It fails with fs.ErrExist if the file exists.
func Create(path string, text []byte) error { return atomicfile.Create(path, text) }

// Replace atomically replaces or creates a file, with mode 0600. Callers must serialize writes to one path.
func Replace(path string, text []byte) error { return atomicfile.Replace(path, text) }

// Names syncs a directory, which makes creations, renames and removals in it durable.
func Names(dir string) error { return atomicfile.SyncDir(dir) }
