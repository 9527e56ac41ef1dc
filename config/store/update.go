package store

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"quorumta/config"
	"quorumta/internal/textfile"
)

// ReadParsableSettings returns the text and the lenient decoding of a node's configuration file, whose path is absolute. If
// an unfinished edit keeps that from being parsed, it returns the last accepted settings.
func ReadParsableSettings(main string) ([]byte, *config.File, error) {
	text, err := textfile.Read(main)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	f, err := config.DecodeLeniently(nil, text, main, "")
	if err == nil {
		return text, f, nil
	}
	text, failure := OpenLastGood(main, "").ReadSettings()
	if failure == nil {
		f, failure = config.DecodeLeniently(nil, text, main, "")
	}
	if failure != nil {
		return nil, nil, err
	}
	return text, f, nil
}

// OpenUpdate is like OpenDirectoryOf for a version that differs from the node's only in the named files. text replaces the
// file main, and base is the manifest of the node's stored set. A name may be that of a directory.
func OpenUpdate(main string, text []byte, base *Manifest, names []string) (*Directory, error) {
	f, err := config.DecodeLeniently(nil, text, main, "")
	if err != nil {
		return nil, err
	}
	d := &Directory{path: filepath.Dir(f.Path()), config: f, files: map[string]File{}, pushed: map[string]string{}, layout: base.Layout}
	for _, file := range base.Files {
		if !IsCovered(file.Path, names) {
			d.pushed[file.Path] = filepath.Join(config.PushedFilesDir(MainFile), base.ID(), file.Path)
		}
	}
	if err := d.collect(func(config.FileRef) bool { return true }); err != nil {
		return nil, err
	}
	return d, nil
}

// IsCovered reports whether a relative path is one of the names, or lies below one.
func IsCovered(path string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return config.FileRef{ConfiguredPath: name}.Covers(path) })
}

// Restrict takes all files of the result of OpenUpdate from the stored set, except the named ones.
func (d *Directory) Restrict(base *Manifest, names []string) error {
	known := slices.AppendSeq(slices.Clone(base.Files), maps.Values(d.files))
	for _, name := range names {
		if !slices.ContainsFunc(known, func(f File) bool { return IsCovered(f.Path, []string{name}) }) {
			return fmt.Errorf("no applied setting refers to %s by a relative path, so it is not shared; add it to %s and run quorumta apply", name, d.config.Path())
		}
	}
	maps.DeleteFunc(d.files, func(name string, _ File) bool { return !IsCovered(name, names) })
	for _, f := range base.Files {
		if !IsCovered(f.Path, names) {
			d.files[f.Path] = f
			delete(d.edited, f.Path)
		}
	}
	return nil
}
