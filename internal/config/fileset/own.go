package fileset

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

	"quorumta/internal/config"
	"quorumta/internal/config/scope"
	"quorumta/internal/system/atomicfile"
	"quorumta/internal/system/textfile"
)

// SavedEditsDir, next to a node's configuration file, holds the edited files that other versions have replaced.
const SavedEditsDir = "saved-edits"

// BaseFile, in an exported directory, lists the versions that the directory is based on.
const BaseFile = ".quorumta-base"

// IsReserved reports whether a relative path belongs to the bookkeeping around the configuration file main, and so
// is never part of a version.
func IsReserved(main, name string) bool {
	main = filepath.Base(main)
	top, _, _ := strings.Cut(name, "/")
	return top == config.PushedFilesDir(main) || top == SavedEditsDir || top == BaseFile || top == config.CandidatePath(main) ||
		top == config.LastGoodDir || top == main || top == main+".new" || strings.HasPrefix(top, main+".before")
}

// Referenced returns the relative paths of the files in the directory of f that its cluster-wide settings refer to.
// It skips those that cannot be part of a version.
func Referenced(f *config.File) []string {
	d := &Directory{path: filepath.Dir(f.Path()), config: f, files: map[string]File{}, identity: identityOf(f)}
	var err error
	if d.root, err = os.OpenRoot(d.path); err != nil {
		return nil
	}
	defer func() { _ = d.Close() }()
	for _, n := range f.Needs() {
		if !n.Local {
			_ = d.addNeed(n) // validation reports the error
		}
	}
	return slices.Sorted(maps.Keys(d.files))
}

// AddIncludes adds the included files that have no node-specific settings, so that every node gets the same layout.
func (d *Directory) AddIncludes() error {
	own, _, err := scope.Read(d.config.Path())
	if err != nil {
		return err
	}
	for _, file := range d.config.Files()[1:] {
		name, inside := strings.CutPrefix(file, d.path+"/")
		_, size, err := d.head(name)
		if inside && err == nil && !own.ComesFrom(file) {
			d.files[name] = File{Path: name, Size: size, Included: true}
		}
	}
	d.layout, err = scope.Layout(d.config.Path())
	return err
}

// Restrict takes all files except the named ones from the node's stored set with the manifest base. A name may be
// that of a directory.
func (d *Directory) Restrict(base *Manifest, names []string) error {
	selected := map[string]bool{}
	for _, name := range names {
		found := false
		for _, f := range slices.AppendSeq(slices.Clone(base.Files), maps.Values(d.files)) {
			if (config.Need{Written: name}).Covers(f.Path) {
				selected[f.Path] = true
				found = true
			}
		}
		if !found {
			return fmt.Errorf("no setting refers to %s by a relative path, so it is not shared; add it to %s and run quorumta apply", name, d.config.Path())
		}
	}
	maps.DeleteFunc(d.files, func(name string, _ File) bool { return !selected[name] })
	stored := filepath.Join(config.PushedFilesDir(MainFile), base.ID())
	for _, f := range base.Files {
		if !selected[f.Path] {
			d.files[f.Path] = f
			d.pushed[f.Path] = filepath.Join(stored, f.Path)
		}
	}
	return nil
}

// GiveToNode makes the node's user the owner of the subdirectories and private files that root has created in the
// node's own directory. The node could otherwise neither read nor update them.
func (d *Directory) GiveToNode() error {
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
			err = atomicfile.ChownLike(f, node)
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("cannot give %s to the node's user: %w", name, err)
		}
	}
	return nil
}

// GiveReferencedToNode is like Directory.GiveToNode for the files around the configuration file main, which need not be
// suitable for a push.
func GiveReferencedToNode(main string) error {
	text, err := textfile.Read(main)
	if err != nil {
		return err
	}
	f, err := config.Inspect(text, main, "")
	if err != nil {
		return err
	}
	d := &Directory{files: map[string]File{}}
	if d.root, err = os.OpenRoot(filepath.Dir(main)); err != nil {
		return err
	}
	for _, name := range Referenced(f) {
		d.files[name] = File{Path: name}
	}
	return errors.Join(d.GiveToNode(), d.Close())
}

// isPrivateToRoot reports whether info describes a directory of root, or a file that only root can read. A file
// with further hard links does not count, because it may also exist outside the directory.
func isPrivateToRoot(info fs.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && s.Uid == 0 && (info.IsDir() || (s.Nlink == 1 && info.Mode().Perm()&0o004 == 0))
}
