package store

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"

	"quorumta/config"
	"quorumta/internal/lazyregexp"
)

// SourceDir returns the directory that has the files of the version f, without local edits.
func SourceDir(f *config.File) string {
	if fileSetIDOf(f) == "" {
		return filepath.Dir(f.Path())
	}
	return filepath.Join(config.PushedFilesDir(f.Path()), f.PushedFiles)
}

// fileSetIDOf returns the ID of the set that f names, or "" if another tool has taken over the node's files.
func fileSetIDOf(f *config.File) string {
	if f.Cluster.ManagedBy == "files" {
		return f.StoredSetID()
	}
	return f.PushedFiles
}

// OpenEditedDirectory is like openDirectory for a changed version of the configuration of a node. text replaces the file at
// path, and secrets holds new or changed files by their relative paths. All others are those of its version.
func OpenEditedDirectory(path string, text []byte, secrets map[string][]byte) (*Directory, error) {
	f, err := config.DecodeLeniently(nil, text, path, "")
	if err != nil {
		return nil, err
	}
	store := NewFileSets(config.PushedFilesDir(f.Path()))
	if err := store.Verify(fileSetIDOf(f)); err != nil {
		return nil, err
	}
	current, err := store.Manifest(fileSetIDOf(f))
	if err != nil {
		return nil, err
	}
	d := &Directory{path: SourceDir(f), config: f, files: map[string]File{}, edited: secrets, layout: current.Layout}
	for _, file := range current.Files {
		if file.Overrides || file.Included {
			d.files[file.Path] = file
		}
	}
	isWanted := func(n config.FileRef) bool {
		_, isEdited := secrets[filepath.Clean(n.ConfiguredPath)]
		return isEdited || !n.NodeSpecific
	}
	if err := d.collect(isWanted); err != nil {
		return nil, err
	}
	return d, nil
}

// WithFileSetID returns the text of a configuration with the ID of its pushed files set to id.
func WithFileSetID(text, id string) string {
	line := fmt.Sprint(config.PushedFilesKey, ": ", id)
	if idLine.MatchString(text) { // a copy of a node's file
		return idLine.ReplaceAllString(text, line)
	}
	return text + line + "\n"
}

// WithoutFileSetID returns the text of a configuration without the line that names its pushed files.
func WithoutFileSetID(text []byte) []byte {
	return bytes.Join(slices.DeleteFunc(slices.Collect(bytes.Lines(text)), HasFileSetID), nil)
}

// HasFileSetID reports whether the text of a configuration, which may be invalid, names its pushed files.
func HasFileSetID(text []byte) bool { return idLine.Match(text) }

// idLine matches the line that names the pushed files.
var idLine = lazyregexp.New(`(?m)^["']?` + config.PushedFilesKey + `["']?:.*$`)
