package config

import (
	"path/filepath"
	"regexp"
	"slices"

	"quorumta/internal/lazyregexp"
)

// LastGoodDir, next to a node's configuration file, holds a copy of its last accepted configuration. Package store
// writes it.
const LastGoodDir = ".last-good"

// LastGoodPaths returns the file with the last accepted settings of the configuration at path, and the directory below
// which the copies of its files have their absolute paths. node is the name given on the command line, or "".
func LastGoodPaths(path, node string) (settings, copies string) {
	name := filepath.Base(path)
	if node != "" {
		name += "." + node
	}
	dir := filepath.Join(filepath.Dir(path), LastGoodDir, name)
	return filepath.Join(dir, "settings"), filepath.Join(dir, "files")
}

// copyPrefix matches the directory of copies at the start of a path.
var copyPrefix = lazyregexp.New(`^.*/` + regexp.QuoteMeta(LastGoodDir) + `/[^/]+/files/`)

// OriginalPath returns the path of the file of which path is the last accepted copy, or else path.
func OriginalPath(path string) string { return copyPrefix.ReplaceAllLiteralString(path, "/") }

// WithOriginalPaths makes a message about the configuration at the absolute path name its files, instead of their
// accepted copies or stored versions.
func WithOriginalPaths(message, path string) string {
	dir := filepath.Dir(path)
	copies := regexp.MustCompile(regexp.QuoteMeta(filepath.Join(dir, LastGoodDir)) + `/[^/]+/files`)
	versions := regexp.MustCompile(regexp.QuoteMeta(PushedFilesDir(path)) + `/[0-9a-f]+`)
	return versions.ReplaceAllLiteralString(copies.ReplaceAllLiteralString(message, ""), dir)
}

// copyRoot returns o.CopiesDir if any of refs, the files of one value, is read from a copy there, and otherwise "".
// Relative paths start at base.
func (o Options) copyRoot(base string, refs []FileRef) string {
	for _, ref := range refs {
		path := filepath.Clean(ref.ConfiguredPath)
		if !filepath.IsAbs(path) {
			path = filepath.Join(base, path)
		}
		if slices.Contains(o.ReplacedPaths, path) && (!ref.NodeSpecific || ref.IsPushable()) {
			return o.CopiesDir
		}
	}
	return ""
}
