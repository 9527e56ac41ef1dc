package store

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/fileutil"
)

// A store's directory has these entries for each set:
//
//	ID.json      the manifest, which is written first and deleted last
//	ID/          the files; each appears under its name only when it is complete and synced
//	ID.partial/  files that are being received, named by their index in the manifest
const (
	manifestSuffix = ".json"
	partialSuffix  = ".partial"
	// Any table may hold passwords, so only the node's user can read a file.
	fileMode = 0o600
	dirMode  = 0o750
)

// ErrIncomplete means that a store lacks some or all of a set, or that its copy has been modified.
var ErrIncomplete = errors.New("the pushed files are missing or have been modified")

// FileSets holds the sets of one node. It is safe for concurrent use.
type FileSets struct {
	dir string

	mu        sync.Mutex // guards the rest, and serializes changes to the directory; never held during an RPC
	manifests map[string]*Manifest
	// verified holds the stamp of each file whose checksum has been verified, by its path in the store.
	verified map[string]fileutil.Stamp
	// unusedSince holds when Prune first found each set to be neither referenced nor in use.
	unusedSince map[string]time.Time
}

// NewFileSets returns the store in dir, which is created when it is first needed.
func NewFileSets(dir string) *FileSets {
	return &FileSets{dir: dir, manifests: map[string]*Manifest{}, verified: map[string]fileutil.Stamp{}, unusedSince: map[string]time.Time{}}
}

// withRoot calls f with the lock held. Access through root cannot leave the store, even by a symbolic link.
func (s *FileSets) withRoot(f func(root *os.Root) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	root, err := os.OpenRoot(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrIncomplete
	}
	if err != nil {
		return err
	}
	return errors.Join(f(root), root.Close())
}

// Manifest returns the manifest of a set, which the caller must not modify. The ID "" stands for the empty set.
func (s *FileSets) Manifest(id string) (m *Manifest, err error) {
	if id == "" {
		return &Manifest{}, nil
	}
	err = s.withRoot(func(root *os.Root) (err error) {
		m, err = s.manifestLocked(root, id)
		return err
	})
	return m, err
}

// manifestLocked reads and verifies a manifest.
func (s *FileSets) manifestLocked(root *os.Root, id string) (*Manifest, error) {
	if m := s.manifests[id]; m != nil {
		return m, nil
	}
	if !validSetID.MatchString(id) {
		return nil, fmt.Errorf("%q is not the ID of pushed files", id)
	}
	text, err := root.ReadFile(id + manifestSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	m, err := ParseManifest(text)
	if err != nil || m.ID() != id {
		return nil, ErrIncomplete
	}
	s.manifests[id] = m
	return m, nil
}

// listSets returns the IDs of the sets of which the store has any part.
func listSets(root *os.Root) (ids []string, err error) {
	entries, err := fs.ReadDir(root.FS(), ".")
	for _, e := range entries {
		if id, _, _ := strings.Cut(e.Name(), "."); validSetID.MatchString(id) {
			ids = append(ids, id)
		}
	}
	return slices.Compact(ids), err
}

// ChecksumKey returns the checksum key for a new set: that of the preferred set or of any other, so that unchanged files
// are recognized, or else a new one.
func (s *FileSets) ChecksumKey(preferred string) []byte {
	key := make([]byte, keyBytes)
	_, _ = rand.Read(key) // never fails
	_ = s.withRoot(func(root *os.Root) error {
		ids, err := listSets(root)
		for _, id := range append([]string{preferred}, ids...) {
			if m, err := s.manifestLocked(root, id); err == nil {
				copy(key, m.Key)
				break
			}
		}
		return err
	})
	return key
}

// Begin starts or resumes storing a set. It takes the files that other sets already have from those, and returns
// the indexes of the rest, which must be passed to Write.
func (s *FileSets) Begin(m *Manifest) (missing []int, err error) { return s.begin(m, true) }

// begin implements Begin. If link is set, sets share their equal files through hard links.
func (s *FileSets) begin(m *Manifest, link bool) (missing []int, err error) {
	if err := os.Mkdir(s.dir, dirMode); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("cannot store the pushed files; make %s writable by the node's user: %w", filepath.Dir(s.dir), err)
	}
	id := m.ID()
	err = s.withRoot(func(root *os.Root) error {
		delete(s.unusedSince, id)
		if err := prepareSet(root, id, m); err != nil {
			return err
		}
		var copies map[string][]storedFile
		for i, f := range m.Files {
			if s.isIntactLocked(root, storedFile{id, m, f}) {
				continue
			}
			if copies == nil {
				copies = s.copiesLocked(root, id)
			}
			j := slices.IndexFunc(copies[f.Sum], func(l storedFile) bool { return s.isIntactLocked(root, l) })
			if j < 0 {
				missing = append(missing, i)
			} else if err := s.reuseLocked(root, copies[f.Sum][j].storePath(), id, m, i, link); err != nil {
				return err
			}
		}
		return nil
	})
	return missing, err
}

// prepareSet writes a set's manifest, creates its directories and removes everything that does not belong to it.
func prepareSet(root *os.Root, id string, m *Manifest) error {
	if text, _ := root.ReadFile(id + manifestSuffix); !bytes.Equal(text, m.Encode()) {
		if err := fileutil.ReplaceAtomically(filepath.Join(root.Name(), id+manifestSuffix), m.Encode()); err != nil {
			return err
		}
	}
	for _, name := range strayEntries(root, id, m) {
		if err := root.RemoveAll(name); err != nil {
			return err
		}
	}
	for dir := range m.directories() {
		if err := root.MkdirAll(path.Join(id, dir), dirMode); err != nil {
			return err
		}
	}
	return nil
}

// strayEntries returns the entries in a set's directory that its manifest does not list.
func strayEntries(root *os.Root, id string, m *Manifest) (names []string) {
	dirs := m.directories()
	_ = fs.WalkDir(root.FS(), id, func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == id {
			return nil // the files of an unreadable directory are found to be missing
		}
		relativePath := strings.TrimPrefix(name, id+"/")
		if _, listed := m.Find(relativePath); (e.IsDir() && !dirs[relativePath]) || (!e.IsDir() && !(listed && e.Type().IsRegular())) {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// storedFile is a file of a particular set.
type storedFile struct {
	id       string
	manifest *Manifest
	file     File
}

// storePath returns the file's path in the store.
func (l storedFile) storePath() string { return path.Join(l.id, l.file.Path) }

// copiesLocked returns the files of all sets except one, by checksum.
func (s *FileSets) copiesLocked(root *os.Root, except string) map[string][]storedFile {
	all := map[string][]storedFile{}
	ids, _ := listSets(root) // files that are not found here are transferred
	for _, id := range ids {
		if m, err := s.manifestLocked(root, id); err == nil && id != except {
			for _, f := range m.Files {
				all[f.Sum] = append(all[f.Sum], storedFile{id, m, f})
			}
		}
	}
	return all
}

// isIntactLocked reports whether a file exists with the right content, and nobody else can access it. It caches a
// successful checksum comparison in s.verified.
func (s *FileSets) isIntactLocked(root *os.Root, l storedFile) bool {
	info, err := root.Lstat(l.storePath())
	if err != nil || !info.Mode().IsRegular() || info.Size() != l.file.Size || info.Mode().Perm()&^fileMode != 0 {
		return false
	}
	if s.verified[l.storePath()] == fileutil.StampOf(info) {
		return true
	}
	f, err := root.Open(l.storePath())
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	if sum, err := l.manifest.Sum(f); err != nil || sum != l.file.Sum {
		return false
	}
	s.verified[l.storePath()] = fileutil.StampOf(info)
	return true
}

// reuseLocked stores file i of a set from the verified file with the given name.
func (s *FileSets) reuseLocked(root *os.Root, name, id string, m *Manifest, i int, link bool) error {
	target := storedFile{id, m, m.Files[i]}.storePath()
	if err := root.RemoveAll(target); err != nil {
		return err
	}
	if link && root.Link(name, target) == nil { // some file systems have no hard links
		s.verified[target] = s.verified[name]
		return nil
	}
	f, err := root.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(s.writeLocked(root, id, m, i, 0, f), f.Close())
}

// Write stores a part of file i of a set for which Begin has been called. The parts of a file must be written in
// order, and may be repeated. The last one makes the file appear.
func (s *FileSets) Write(id string, i int, offset int64, part []byte) error {
	return s.withRoot(func(root *os.Root) error {
		m, err := s.manifestLocked(root, id)
		switch {
		case err != nil:
			return err
		case i < 0 || i >= len(m.Files) || offset < 0 || offset > m.Files[i].Size-int64(len(part)):
			return errors.New("the data does not belong to any of the configuration's files")
		case s.isIntactLocked(root, storedFile{id, m, m.Files[i]}): // a concurrent transfer has finished
			return nil
		}
		delete(s.unusedSince, id)
		return s.writeLocked(root, id, m, i, offset, bytes.NewReader(part))
	})
}

// writeLocked copies r into the partial file at offset. If that completes the file, it verifies, syncs and renames it.
func (s *FileSets) writeLocked(root *os.Root, id string, m *Manifest, i int, offset int64, r io.Reader) error {
	l := storedFile{id, m, m.Files[i]}
	partial := fmt.Sprint(id, partialSuffix, "/", i)
	if err := root.MkdirAll(id+partialSuffix, 0o700); err != nil {
		return err
	}
	f, err := root.OpenFile(partial, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // Sync reports write errors
	n, err := io.Copy(io.NewOffsetWriter(f, offset), r)
	if err == nil {
		err = f.Sync() // syncing a large file all at once would stall the Raft log on the same disk
	}
	if err != nil || offset+n < l.file.Size {
		return err
	}
	if sum, err := m.Sum(f); err != nil || sum != l.file.Sum {
		return errors.Join(fmt.Errorf("%s does not match its checksum; it may have changed while it was being read", l.file.Path), err, root.Remove(partial))
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	s.verified[l.storePath()] = fileutil.StampOf(info)
	return root.Rename(partial, l.storePath())
}

// Verify returns ErrIncomplete unless the set's directory has exactly the content of its manifest. It changes nothing.
func (s *FileSets) Verify(id string) error {
	if id == "" {
		return nil
	}
	return s.withRoot(func(root *os.Root) error { return s.verifyLocked(root, id) })
}

// verifyLocked implements Verify.
func (s *FileSets) verifyLocked(root *os.Root, id string) error {
	m, err := s.manifestLocked(root, id)
	if err != nil {
		return err
	}
	badPaths := strayEntries(root, id, m)
	for dir := range m.directories() {
		if _, err := root.Lstat(path.Join(id, dir)); err != nil {
			badPaths = append(badPaths, path.Join(id, dir))
		}
	}
	for _, f := range m.Files {
		if l := (storedFile{id, m, f}); !s.isIntactLocked(root, l) {
			badPaths = append(badPaths, l.storePath())
		}
	}
	if len(badPaths) > 0 {
		return fmt.Errorf("%s: %w", filepath.Join(s.dir, badPaths[0]), ErrIncomplete)
	}
	return nil
}

// finish verifies a set and makes it durable.
func (s *FileSets) finish(id string) error {
	return s.withRoot(func(root *os.Root) error {
		if err := s.verifyLocked(root, id); err != nil {
			return err
		}
		errs := []error{root.RemoveAll(id + partialSuffix)}
		for dir := range s.manifests[id].directories() {
			errs = append(errs, fileutil.SyncDir(filepath.Join(s.dir, id, dir)))
		}
		return errors.Join(append(errs, fileutil.SyncDir(s.dir), fileutil.SyncDir(filepath.Dir(s.dir)))...)
	})
}

// open opens a file of a set, after verifying it.
func (s *FileSets) open(id string, file File) (f *os.File, err error) {
	err = s.withRoot(func(root *os.Root) error {
		m, err := s.manifestLocked(root, id)
		if err != nil {
			return err
		}
		l := storedFile{id, m, file}
		if !s.isIntactLocked(root, l) {
			return fmt.Errorf("%s: %w", file.Path, ErrIncomplete)
		}
		f, err = root.Open(l.storePath())
		return err
	})
	return f, err
}

// PruneGrace is how long Prune keeps a set that nothing refers to. It may belong to a push that has yet to commit.
const PruneGrace = 15 * time.Minute

// Prune deletes the sets that have been neither among the referenced ones nor stored to for PruneGrace.
func (s *FileSets) Prune(referenced []string, now time.Time) error {
	err := s.withRoot(func(root *os.Root) error {
		ids, err := listSets(root)
		for _, id := range ids {
			since, unused := s.unusedSince[id]
			switch {
			case slices.Contains(referenced, id):
				delete(s.unusedSince, id)
			case !unused:
				s.unusedSince[id] = now
			case now.Sub(since) >= PruneGrace:
				delete(s.unusedSince, id)
				delete(s.manifests, id)
				maps.DeleteFunc(s.verified, func(name string, _ fileutil.Stamp) bool { return strings.HasPrefix(name, id) })
				err = errors.Join(err, root.RemoveAll(id), root.RemoveAll(id+partialSuffix),
					root.RemoveAll(id+manifestSuffix+".new"), root.RemoveAll(id+manifestSuffix))
			}
		}
		return err
	})
	if errors.Is(err, ErrIncomplete) { // the store does not exist
		return nil
	}
	return err
}
