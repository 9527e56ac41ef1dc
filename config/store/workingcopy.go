package store

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/internal/memo"
)

// PreviousSuffix is appended to the name of the latest edited configuration file that a version has replaced.
const PreviousSuffix = ".before"

// WorkingCopy is the directory of one node. Calls of Install and UnpackCurrent must not overlap. The other methods are safe for
// concurrent use.
//
// A switch to another version has four steps:
//
//  1. Record the version's stored set as incoming, with the files that it changes.
//  2. Replace the configuration file and reload. This is the atomic commit: the node now reads the changed files
//     from the store.
//  3. Unpack those files into the directory.
//  4. Record the version as unpacked and reload. The node reads only its directory again.
//
// After a crash at any point, the node therefore loads one version and never a mixture of two. An edited file stays
// unless the version changes it, and every edit that is replaced goes to SavedEditsDir.
type WorkingCopy struct {
	// AfterStep, if set, is called after each change to the disk, so that tests can crash or edit there.
	AfterStep func()
	// Memo, if set, shares the parsed settings with the rest of the node.
	Memo *memo.Store

	// path is the absolute path of the configuration file, and dir its directory.
	path, dir string
	store     *FileSets

	mu sync.Mutex // guards matched
	// checksums caches the files that had the content of their version, by relative path.
	checksums map[string]cachedChecksum
}

// cachedChecksum says that the file with a stamp has a checksum.
type cachedChecksum struct {
	stamp fileutil.Stamp
	sum   string
}

// OpenWorkingCopy returns the working copy around the configuration file at path.
func OpenWorkingCopy(path string, store *FileSets) *WorkingCopy {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	return &WorkingCopy{path: path, dir: filepath.Dir(path), store: store, checksums: map[string]cachedChecksum{}}
}

// State returns the directory's state, or nil if no version has been unpacked.
func (c *WorkingCopy) State() *config.DirectoryState { return config.ReadDirectoryState(c.path) }

// FileSetIDs returns the IDs of the stored sets that the directory depends on.
func (c *WorkingCopy) FileSetIDs() []string {
	s := c.State()
	if s == nil {
		return nil
	}
	return slices.AppendSeq([]string{s.UnpackedSetID, s.OriginalFiles}, maps.Values(s.Incoming))
}

// NeedsUnpack reports whether UnpackCurrent has work to do for a configuration with this value of pushed_files.
func (c *WorkingCopy) NeedsUnpack(pushedFiles string) bool {
	if s := c.State(); s != nil {
		return s.Incoming[pushedFiles] != ""
	}
	return pushedFiles != ""
}

// writeState replaces the state. nil removes it.
func (c *WorkingCopy) writeState(s *config.DirectoryState) error {
	defer c.notifyStep()
	name := config.DirectoryStatePath(filepath.Base(c.path))
	err := c.withConfinedDir(func(t confinedDir) error {
		if s == nil {
			return t.RemoveAll(name)
		}
		if ignore := filepath.Join(filepath.Dir(name), ".gitignore"); !t.exists(ignore) { // for etckeeper
			if err := t.write(ignore, bytes.NewReader([]byte("*\n")), privateMode); err != nil {
				return err
			}
		}
		text, err := json.Marshal(s)
		if err != nil {
			return err
		}
		if err := t.write(name+".new", bytes.NewReader(text), privateMode); err != nil {
			return err
		}
		return t.move(name+".new", name)
	})
	if err != nil {
		return fmt.Errorf("cannot record the version of %s: %w", c.dir, err)
	}
	return nil
}

// notifyStep calls AfterStep.
func (c *WorkingCopy) notifyStep() {
	if c.AfterStep != nil {
		c.AfterStep()
	}
}

// hasContent reports whether the file at the relative path location has the content that m gives to name. It caches the
// checksums of large files.
func (c *WorkingCopy) hasContent(t confinedDir, location string, m *Manifest, name string) bool {
	file, listed := m.Find(name)
	info, err := t.Stat(location)
	if !listed || err != nil || !info.Mode().IsRegular() || info.Size() != file.Size {
		return false
	}
	entry := cachedChecksum{fileutil.StampOf(info), file.Sum}
	c.mu.Lock()
	cached := c.checksums[location] == entry
	c.mu.Unlock()
	if cached {
		return true
	}
	reader, err := t.Open(location)
	if err != nil {
		return false
	}
	defer func() { _ = reader.Close() }()
	if sum, err := m.Sum(reader); err != nil || sum != file.Sum {
		return false
	}
	if location == name && file.Size > maxUncachedBytes && time.Since(info.ModTime()) > time.Second {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.checksums[name] = entry
	}
	return true
}

// maxUncachedBytes is the size up to which a file is read for every comparison.
const maxUncachedBytes = 64 << 10
