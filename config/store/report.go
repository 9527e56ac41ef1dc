package store

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"quorumta/config"
	"quorumta/internal/textfile"
)

// maxReported limits the saved edits in a report.
const maxReported = 20

// EditReport says how a directory differs from its version. Paths are relative to the directory.
type EditReport struct {
	// Edited lists the files that were changed, added or removed, apart from the configuration file.
	Edited []string
	// Settings names the configuration file if its cluster-wide settings were changed, and is otherwise "".
	Settings string
	// Saved lists the first of the saved edits.
	Saved []string
	// Ignored explains which files have no effect, one sentence each.
	Ignored []string
}

// EditedNames returns the names of all edited files.
func (r EditReport) EditedNames() []string {
	if r.Settings == "" {
		return r.Edited
	}
	return append([]string{r.Settings}, r.Edited...)
}

// ReportEdits compares the directory with its version. A file that cannot be read counts as edited.
func (c *WorkingCopy) ReportEdits() (r EditReport) {
	if _, err := os.Stat(config.PushedFilesDir(c.path)); err != nil {
		return r // the node has never had a version
	}
	state := c.State()
	text, _ := textfile.Read(c.path)
	f, _ := config.DecodeLeniently(c.Memo, text, c.path, "") // nil if the file is invalid
	err := c.withConfinedDir(func(t confinedDir) error {
		r.Saved = t.list(SavedEditsDir, maxReported)
		switch {
		case state == nil && f != nil && f.Cluster.ManagedBy == "files" && f.PushedFiles != "":
			r.Ignored = []string{fmt.Sprintf(
				"despite cluster.managed_by: files, the node reads its keys and tables from %s; deploy the current files and remove the key %s",
				filepath.Join(config.PushedFilesDir(c.path), f.PushedFiles), config.PushedFilesKey)}
		case state == nil, f != nil && f.Cluster.ManagedBy == "files": // no pushed version governs the directory
		case f != nil && state.Incoming[f.PushedFiles] != "": // the switch reports its own failure
		default:
			r.Edited = c.differences(t, f, state.UnpackedSetID)
			if f == nil || f.Digest() != state.Digest {
				r.Settings = filepath.Base(c.path)
			}
		}
		return nil
	})
	if err != nil {
		r.Ignored = append(r.Ignored, "cannot look for edits: "+err.Error())
	}
	if state != nil && f != nil {
		for _, name := range notIncluded(f, state.Merged) {
			r.Ignored = append(r.Ignored, fmt.Sprintf("%s is no longer included, because %s now has those settings; delete it", name, filepath.Base(c.path)))
		}
	}
	return r
}

// differences returns the sorted paths of the files that differ from a set. f, which may be nil, reveals new ones.
func (c *WorkingCopy) differences(t confinedDir, f *config.File, id string) (names []string) {
	m, err := c.store.Manifest(id)
	if id == "" || err != nil {
		return nil // the node reports a missing set when it tries to fetch it
	}
	return c.differencesFrom(t, f, m)
}

// Matches reports whether the directory is known to have the settings with this digest, and no other keys and tables
// than those of m. A file of m may be missing if the settings do not use it. A nil m stands for any files.
func (c *WorkingCopy) Matches(digest string, m *Manifest) (matches bool) {
	text, _ := textfile.Read(c.path)
	f, _ := config.DecodeLeniently(c.Memo, text, c.path, "") // nil if the file is invalid
	if f == nil || f.Digest() != digest {
		return false
	}
	if m == nil {
		return true
	}
	refs := f.FileRefs()
	err := c.withConfinedDir(func(t confinedDir) error {
		matches = !slices.ContainsFunc(c.differencesFrom(t, f, m), func(name string) bool {
			return t.exists(name) || slices.ContainsFunc(refs, func(n config.FileRef) bool { return n.Covers(name) })
		})
		return nil
	})
	return matches && err == nil
}

// differencesFrom is like differences for the set that m lists.
func (c *WorkingCopy) differencesFrom(t confinedDir, f *config.File, m *Manifest) (names []string) {
	names = ChangedFiles(&Manifest{}, m)
	if f != nil {
		names = append(names, ReferencedFiles(f)...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return c.hasContent(t, name, m, name) })
}
