package config

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"quorumta/config/strict"
	"quorumta/internal/memo"
)

// sources records where a configuration was read from.
type sources struct {
	files []string
	// includeWarnings holds warnings about include patterns that are probably misspelled.
	includeWarnings []strict.Finding
	// ignored explains, by key path, which values were read only in part.
	ignored map[string]string
	// digest is the hash of the cluster-wide part.
	digest string
	// ownDigest is the hash of the node-specific part.
	ownDigest   string
	environment *strict.Environment
	// fileRefs holds the paths in the values, and bases the results of BaseDir.
	fileRefs  []FileRef
	bases     map[string]string
	stored    storedFiles
	unchecked []UncheckedValue
	// setsPerClient is set if limits.per_client does not come from its default.
	setsPerClient bool
	// certificateErrors is the result of CertificateErrors.
	certificateErrors strict.ConfigErrors
	positions         *positionIndex
	memo              *memo.Store
}

// Memo returns the Options.Memo with which f was loaded, for opening and examining its tables.
func (f *File) Memo() *memo.Store { return f.memo }

// Fingerprint returns a text that is the same for two loaded configurations only if all of their settings are. It does not
// cover the files that they name, or the directories in which those are.
func (f *File) Fingerprint() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", f.digest, f.ownDigest, f.Node, os.Environ())))
}

// MaxConnectionsPerOwnClient returns the number of connections that one of our own clients may open.
func (f *File) MaxConnectionsPerOwnClient() int {
	if f.setsPerClient {
		return f.Limits.PerClient
	}
	return max(f.Limits.PerClient, f.Limits.Connections/2)
}

// Files returns the absolute paths of all files that were read, starting with the main file. Paths in the
// values of any of them are relative to the main file, so an entry means the same in every file.
func (f *File) Files() []string {
	files := slices.Clone(f.files)
	for i, name := range files {
		if full, err := filepath.Abs(name); err == nil {
			files[i] = full
		}
	}
	return files
}

// FileContaining returns the file that contains the value at a key path, or "" if the value came from an
// environment variable.
func (f *File) FileContaining(path string) string {
	d := f.loadPositions().decoder
	if d == nil {
		return f.path
	}
	p, ok := d.Positions[path]
	switch {
	case ok && d.Environment.IsSubstituted(p):
		return ""
	case p.File == "":
		return f.path
	}
	return p.File
}

// listIndex matches a list index in a key path.
var listIndex = regexp.MustCompile(`\[\d*\]`)
