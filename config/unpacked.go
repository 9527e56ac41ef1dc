package config

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// DirectoryState records which stored version a node's directory is a working copy of. Package store writes
// it. A node without one reads all versioned files from the stored set that its configuration names.
type DirectoryState struct {
	// Digest identifies the version, and UnpackedSetID the set that has been unpacked, or is "".
	Digest        string `json:"digest"`
	UnpackedSetID string `json:"files,omitempty"`
	// Text is the version's shared part, if it names a set. Such a text has no secrets.
	Text string `json:"text,omitempty"`
	// Sources holds the provenance comments of the latest versions that differ only in their files, and Settings
	// the digest of their other settings.
	Settings string   `json:"settings,omitempty"`
	Sources  []string `json:"sources,omitempty"`

	// Incoming holds the sets of unfinished switches, by the value of pushed_files that selects each. Until such a
	// set has been unpacked, the files in Changed are read from the store.
	Incoming map[string]string `json:"incoming,omitempty"`
	Changed  []string          `json:"changed,omitempty"`

	// OriginalFiles is a set that only this node has: the files that it used under the configuration with
	// OriginalDigest, which names no set. Returning to that configuration restores them.
	OriginalDigest string `json:"original_digest,omitempty"`
	OriginalFiles  string `json:"original_files,omitempty"`
	// Merged lists the include files whose settings a switch has moved into the main file.
	Merged []string `json:"merged,omitempty"`
}

// DirectoryStatePath returns where the DirectoryState of the configuration file at path is stored.
func DirectoryStatePath(path string) string { return filepath.Join(PushedFilesDir(path), "state.json") }

// ReadDirectoryState returns the state of the directory of the configuration file at path. It returns nil if there
// is none or it cannot be read, which makes the node use the verified files in the store.
func ReadDirectoryState(path string) *DirectoryState {
	text, err := os.ReadFile(DirectoryStatePath(path))
	s := &DirectoryState{}
	if err != nil || json.Unmarshal(text, s) != nil {
		return nil
	}
	return s
}

// FileSetID returns the ID of the files that belong to the configuration with this digest and value of pushed_files.
// s may be nil.
func (s *DirectoryState) FileSetID(digest, named string) string {
	if s != nil && named == "" && digest == s.OriginalDigest {
		return s.OriginalFiles
	}
	return named
}

// candidateSuffix ends a CandidatePath.
const candidateSuffix = ".pushed"

// CandidatePath returns the name under which a version is validated or compared, next to the configuration file at
// path. A configuration that is loaded under this name reads the stored files, as with Options.ReadFromStore.
func CandidatePath(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+candidateSuffix)
}

// IsCandidate reports whether f was loaded under a CandidatePath.
func (f *File) IsCandidate() bool { return strings.HasSuffix(f.path, candidateSuffix) }

// storedFiles says which files a configuration reads from the store instead of its directory.
type storedFiles struct {
	// id is the set, or "".
	id string
	// includesAll selects all of its files. Otherwise, selectedNames lists them.
	includesAll   bool
	selectedNames []string
}

// selectStoredFiles decides which files f reads from the store.
func (f *File) selectStoredFiles(o Options) storedFiles {
	if f.Cluster.Witness || (f.PushedFiles != "" && !pushedFilesIDPattern.MatchString(f.PushedFiles)) {
		return storedFiles{}
	}
	state := ReadDirectoryState(f.path)
	switch {
	case o.ReadFromStore, f.IsCandidate():
		return storedFiles{id: state.FileSetID(f.digest, f.PushedFiles), includesAll: true}
	case o.StandIns != nil && !f.hasStore(): // a copy of a node's file, next to copies of its tables
		return storedFiles{}
	case state == nil, o.IgnoreEdits && f.Cluster.ManagedBy == "push" && f.PushedFiles != "":
		return storedFiles{id: f.PushedFiles, includesAll: true}
	}
	return storedFiles{id: state.Incoming[f.PushedFiles], selectedNames: state.Changed}
}

// StoredSetID returns the ID of the stored set from which f reads files, or "" if it reads only its directory.
func (f *File) StoredSetID() string { return f.stored.id }

// storedBase returns the directory of the stored set if n is read from there, and otherwise "".
func (f *File) storedBase(n FileRef) string {
	if !f.isInSet(n, f.stored.id) || (!f.stored.includesAll && !slices.ContainsFunc(f.stored.selectedNames, n.Covers)) {
		return ""
	}
	return filepath.Join(PushedFilesDir(f.path), f.stored.id)
}

// isInSet reports whether ref is read from the pushed file set with this ID. A cluster-wide setting never falls back to
// a local file.
func (f *File) isInSet(ref FileRef, id string) bool {
	if !pushedFilesIDPattern.MatchString(id) || f.Cluster.Witness || !ref.IsPushable() {
		return false
	}
	if !ref.NodeSpecific && f.PushedFiles != "" {
		return true
	}
	_, err := os.Stat(filepath.Join(PushedFilesDir(f.path), id, ref.ConfiguredPath))
	return err == nil && filepath.IsLocal(ref.ConfiguredPath)
}

// Covers reports whether n names the file with this relative path, or a directory above it.
func (n FileRef) Covers(name string) bool {
	written := filepath.Clean(n.ConfiguredPath)
	return name == written || written == "." || strings.HasPrefix(name, written+"/")
}
