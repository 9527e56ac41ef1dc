package rollout

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/store"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// loadedFiles describes a node's files as of its last start, reload or push. The edits of tables and keys that the node
// loads by itself do not change it.
type loadedFiles struct {
	// stamps is keyed by the name of the file, which is relative if a version can contain it.
	stamps   map[string]loadedFile
	includes store.Includes
}

// loadedFile is the state of one file. settings is set if it is the configuration file or an included one.
type loadedFile struct {
	stamp        fileutil.Stamp
	isConfigFile bool
}

// recordFiles remembers the state of the files of the configuration that has just been loaded.
func (r *Manager) recordFiles() {
	if r.o.Loaded == nil || r.o.Witness {
		return
	}
	f := r.o.Loaded()
	files := loadedFiles{stamps: stampFiles(f)}
	if f.PushedFiles == "" || len(f.Files()) > 1 {
		files.includes, _ = store.ReadIncludes(f) // without them, a baseline has their settings in the main file
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loadedFiles = files
}

// stampFiles returns the stamps of the configuration files of f and of the files that they refer to, by name. It omits
// databases, and the node's own keys and data.
func stampFiles(f *config.File) map[string]loadedFile {
	dir := filepath.Dir(f.Path())
	all := map[string]loadedFile{}
	add := func(path, name string, settings bool) {
		if stamp, err := fileutil.ReadStamp(path); err == nil {
			all[name] = loadedFile{stamp, settings}
		}
	}
	for _, path := range f.Files() {
		add(path, strings.TrimPrefix(path, dir+"/"), true)
	}
	for _, ref := range f.FileRefs() {
		isLive := strings.HasSuffix(ref.Key, ".dsn") || strings.HasSuffix(ref.Key, "].folder")
		if ref.Key == "include" || isLive || (ref.NodeSpecific && !ref.IsPushable()) ||
			(ref.Kind == schema.Directory && (ref.ConfiguredPath == "." || !ref.IsPushable())) {
			continue
		}
		if !filepath.IsAbs(ref.ConfiguredPath) {
			ref.Path = filepath.Join(dir, ref.ConfiguredPath) // the node may read a copy
		}
		paths, _ := ref.Files() // validation reports the error
		for _, path := range paths {
			name := path
			if ref.IsPushable() {
				name = strings.TrimPrefix(path, dir+"/")
			}
			add(path, name, false)
		}
	}
	return all
}

// edits holds the files that were changed, added or removed since they were loaded. The values are as in loadedFile.
type edits map[string]loadedFile

// names returns the sorted names of the files.
func (e edits) names() []string { return slices.Sorted(maps.Keys(e)) }

// findEdits compares the node's directory with r.loadedFiles.
func (r *Manager) findEdits() edits {
	r.mu.Lock()
	loaded := r.loadedFiles.stamps
	r.mu.Unlock()
	if loaded == nil {
		return nil
	}
	found := edits{}
	for name, file := range loaded {
		if stamp, _ := fileutil.ReadStamp(r.absolutePath(name)); stamp != file.stamp {
			found[name] = file
		}
	}
	text, _ := textfile.Read(r.o.File)
	f, err := config.DecodeLeniently(r.o.Memo, text, r.o.File, r.o.Node.Name())
	if err != nil {
		return found // the main file or an included one is among them
	}
	read := r.o.Loaded().FileRefs()
	for name, file := range stampFiles(f) {
		_, known := loaded[name]
		if !known && (file.isConfigFile || slices.ContainsFunc(read, func(n config.FileRef) bool { return n.Covers(name) })) {
			found[name] = file
		}
	}
	return found
}

// loadedEdits returns the names of the edited keys and tables that the node loads without an apply.
func (r *Manager) loadedEdits(edited edits) []string {
	return slices.DeleteFunc(edited.names(), func(name string) bool {
		isIgnored := r.mode() == ModePush && r.runningFileSetID() != "" && !filepath.IsAbs(name)
		return edited[name].isConfigFile || isIgnored || r.o.Admit(r.absolutePath(name)) != nil
	})
}

// absolutePath returns the absolute path of a file that loadedFiles names.
func (r *Manager) absolutePath(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(r.o.Loaded().Path()), name)
}
