package store

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unicode"

	"quorumta/internal/lazyregexp"
)

const (
	// maxSetBytes limits the total size of a set.
	maxSetBytes = 200_000_000
	// maxSetFiles limits the number of files in a set.
	maxSetFiles = 5000
	// maxPartBytes is the largest part of a file that one request carries.
	maxPartBytes = 512 << 10
	// maxManifestBytes lets a manifest fit into one request of the admin API.
	maxManifestBytes = 1_000_000
	keyBytes         = 32
)

// Manifest lists the content of a set. Its JSON is stored on disk and in backups, and determines the ID.
type Manifest struct {
	Key []byte `json:"key"`
	// Files is sorted by path.
	Files []File `json:"files"`
	// Dirs lists the directories that must exist even if they are empty.
	Dirs []string `json:"dirs,omitempty"`
	// Layout is the result of config.IncludeLayout. (Format version 12.)
	Layout string `json:"layout,omitempty"`
}

// File describes one file of a set.
type File struct {
	// Path is relative to the set's directory.
	Path string `json:"path"`
	Size int64  `json:"size"`
	Sum  string `json:"sum"`
	// Secret means that the content must never be displayed.
	Secret bool `json:"secret,omitempty"`
	// Overrides means that the file takes the place of one that a node-specific setting names.
	Overrides bool `json:"overrides,omitempty"`
	// Included marks a file whose settings are also in the configuration's text. (Format version 12.)
	Included bool `json:"included,omitempty"`
}

var validSetID = lazyregexp.New(`^[0-9a-f]{32}$`)

// ParseManifest decodes and validates a manifest.
func ParseManifest(text []byte) (*Manifest, error) {
	m := &Manifest{}
	if err := json.Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("cannot parse the list of the configuration's files: %w", err)
	}
	return m, m.validate()
}

// validate checks the checksum key, the limits, that the files are sorted by path, and that every path stays within the
// set's directory.
func (m *Manifest) validate() error {
	if len(m.Key) != keyBytes {
		return errors.New("the list of the configuration's files has no valid checksum key")
	}
	paths := slices.Clone(m.Dirs)
	for i, f := range m.Files {
		if f.Size < 0 || (i > 0 && f.Path <= m.Files[i-1].Path) {
			return fmt.Errorf("the list of the configuration's files has an invalid entry for %q", f.Path)
		}
		paths = append(paths, f.Path)
	}
	for _, p := range paths {
		if !fs.ValidPath(p) || p == "." || strings.ContainsFunc(p, unicode.IsControl) {
			return fmt.Errorf("%q cannot be pushed: a path must stay inside the directory, and be UTF-8 without control characters", p)
		}
	}
	if len(m.Encode()) > maxManifestBytes {
		return errors.New("the names of the configuration's files are too long in total; push fewer files or shorten their paths")
	}
	return checkLimits(m.Files)
}

// checkLimits returns an error if the files exceed maxSetFiles or maxSetBytes.
func checkLimits(files []File) error {
	const advice = "install the largest tables on each node and refer to them by absolute paths, or keep them in a database"
	if len(files) > maxSetFiles {
		return fmt.Errorf("the configuration refers to %d files, but a push is limited to %d; %s", len(files), maxSetFiles, advice)
	}
	var total int64
	for _, f := range files {
		total += min(f.Size, maxSetBytes+1)
		if total > maxSetBytes {
			return fmt.Errorf("the configuration's files exceed %d MB, the limit of a push; %s", maxSetBytes/1_000_000, advice)
		}
	}
	return nil
}

// Encode returns the manifest's JSON.
func (m *Manifest) Encode() []byte {
	text, _ := json.Marshal(m) // its types cannot fail to encode
	return text
}

// ID returns the ID of the set.
func (m *Manifest) ID() string {
	h := m.newHash()
	_, _ = h.Write(m.Encode()) // a hash never fails
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// Sum returns the checksum that the content of r has in this set.
func (m *Manifest) Sum(r io.Reader) (string, error) {
	h := m.newHash()
	_, err := io.Copy(h, r)
	return hex.EncodeToString(h.Sum(nil)), err
}

// newHash returns the set's keyed hash.
func (m *Manifest) newHash() hash.Hash { return hmac.New(sha256.New, m.Key) }

// Find returns the file with the given path.
func (m *Manifest) Find(name string) (File, bool) {
	i, ok := slices.BinarySearchFunc(m.Files, name, func(f File, name string) int { return strings.Compare(f.Path, name) })
	if !ok {
		return File{}, false
	}
	return m.Files[i], true
}

// ChangedFiles returns the sorted paths of the files that only one of two sets has, or whose checksums differ.
func ChangedFiles(before, after *Manifest) (paths []string) {
	for _, f := range slices.Concat(before.Files, after.Files) {
		old, _ := before.Find(f.Path)
		if newFile, _ := after.Find(f.Path); old.Sum != newFile.Sum {
			paths = append(paths, f.Path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// directories returns all directories of the set, including ".".
func (m *Manifest) directories() map[string]bool {
	all := map[string]bool{".": true}
	add := func(dir string) {
		for ; !all[dir]; dir = path.Dir(dir) {
			all[dir] = true
		}
	}
	for _, dir := range m.Dirs {
		add(dir)
	}
	for _, f := range m.Files {
		add(path.Dir(f.Path))
	}
	return all
}
