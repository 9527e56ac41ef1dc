package store

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// SavedEditsDir, next to a node's configuration file, holds the edited files that other versions have replaced.
const SavedEditsDir = "saved-edits"

// IsReservedPath reports whether a relative path belongs to the bookkeeping around the configuration file main, and so
// is never part of a version.
func IsReservedPath(main, name string) bool {
	main = filepath.Base(main)
	top, _, _ := strings.Cut(name, "/")
	return top == config.PushedFilesDir(main) || top == SavedEditsDir || top == config.BaseFile ||
		top == config.DefectsFile || top == config.CandidatePath(main) ||
		top == config.LastGoodDir || top == main || top == main+".new" || strings.HasPrefix(top, main+".before")
}

// ReferencedFiles returns the relative paths of the files in the directory of f that its cluster-wide settings refer to.
// It skips those that cannot be part of a version.
func ReferencedFiles(f *config.File) []string {
	d := &Directory{path: filepath.Dir(f.Path()), config: f, files: map[string]File{}, identityKeys: readIdentityKeys(f)}
	var err error
	d.root, err = os.OpenRoot(d.path)
	if err != nil {
		return nil
	}
	defer func() { _ = d.Close() }()
	for _, n := range f.FileRefs() {
		if !n.NodeSpecific {
			_ = d.addFileRef(n) // validation reports the error
		}
	}
	return slices.Sorted(maps.Keys(d.files))
}

// Includes holds the included files that have no node-specific settings.
type Includes struct {
	// files holds their content by relative path, and layout is the result of config.IncludeLayout.
	files  map[string][]byte
	layout string
}

// ReadIncludes reads the files that f includes from its own directory.
func ReadIncludes(f *config.File) (in Includes, err error) {
	if len(f.Files()) > 1 {
		in.files, err = readIncluded(f)
		if err != nil {
			return in, err
		}
	}
	in.layout, err = config.IncludeLayout(f.Path()) // a pattern may match no file
	return in, err
}

// readIncluded returns the value of Includes.files.
func readIncluded(f *config.File) (map[string][]byte, error) {
	own, _, err := config.ReadParts(f.Memo(), f.Path())
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(filepath.Dir(f.Path()))
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	files := map[string][]byte{}
	for _, file := range f.Files()[1:] {
		name, inside := strings.CutPrefix(file, root.Name()+"/")
		if info, err := root.Stat(name); !inside || err != nil || !info.Mode().IsRegular() || own.ComesFrom(file) {
			continue
		}
		if content, err := root.ReadFile(name); err == nil {
			files[name] = content
		}
	}
	return files, nil
}

// AddIncludes adds the included files that have no node-specific settings, so that every node gets the same layout.
func (d *Directory) AddIncludes() error {
	in, err := ReadIncludes(d.config)
	d.include(in)
	return err
}

// include adds included files with their layout.
func (d *Directory) include(in Includes) {
	if d.edited == nil {
		d.edited = map[string][]byte{}
	}
	for name, content := range in.files {
		d.files[name] = File{Path: name, Size: int64(len(content)), Included: true}
		d.edited[name] = content
	}
	d.layout = in.layout
}

// OpenLoadedDirectory is like OpenDirectoryOf for a configuration that a node has loaded before its directory was edited. text
// replaces the file main, and earlier holds the former content of other files, by their relative paths. overrides
// adds the files that node-specific settings name.
func OpenLoadedDirectory(main string, text []byte, in Includes, earlier map[string][]byte, overrides bool) (*Directory, error) {
	f, err := config.DecodeLeniently(nil, text, main, "")
	if err != nil {
		return nil, err
	}
	d := &Directory{path: filepath.Dir(f.Path()), config: f, files: map[string]File{}, edited: earlier}
	if err := d.collect(func(n config.FileRef) bool { return overrides || !n.NodeSpecific }); err != nil {
		return nil, err
	}
	d.include(in)
	return d, nil
}

// ChownToNode makes the node's user the owner of the subdirectories and private files that root has created in the
// node's own directory. The node could otherwise neither read nor update them.
func (d *Directory) ChownToNode() error {
	node, err := d.root.Stat(".")
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	m := &Manifest{Files: slices.Collect(maps.Values(d.files)), Dirs: d.dirs}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(m.directories())), maps.Keys(d.files)) {
		f, err := d.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			continue // it comes from the store
		}
		info, err := f.Stat()
		if err == nil && isPrivateToRoot(info) && !isPrivateToRoot(node) {
			err = fileutil.ChownLike(f, node)
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("cannot give %s to the node's user: %w", name, err)
		}
	}
	return nil
}

// ChownReferencedToNode is like Directory.ChownToNode for the files around the configuration file main, which need not be
// suitable for a push.
func ChownReferencedToNode(main string) error {
	text, err := textfile.Read(main)
	if err != nil {
		return err
	}
	f, err := config.DecodeLeniently(nil, text, main, "")
	if err != nil {
		return err
	}
	d := &Directory{files: map[string]File{}}
	d.root, err = os.OpenRoot(filepath.Dir(main))
	if err != nil {
		return err
	}
	for _, name := range ReferencedFiles(f) {
		d.files[name] = File{Path: name}
	}
	return errors.Join(d.ChownToNode(), d.Close())
}

// isPrivateToRoot reports whether info describes a directory of root, or a file that only root can read. A file
// with further hard links does not count, because it may also exist outside the directory.
func isPrivateToRoot(info fs.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && s.Uid == 0 && (info.IsDir() || (s.Nlink == 1 && info.Mode().Perm()&0o004 == 0))
}
