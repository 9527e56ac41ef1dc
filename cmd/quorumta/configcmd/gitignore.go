package configcmd

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
)

// ignoreInGit makes Git ignore the files that match glob in the directory with the relative path name, or that
// file itself if glob is "". It appends to the nearest .gitignore, which takes precedence over all others.
func ignoreInGit(root *os.Root, name, glob string) error {
	dir := name
	if glob == "" {
		dir = path.Dir(name)
	}
	for ; dir != "."; dir = path.Dir(dir) {
		if _, err := root.Stat(path.Join(dir, config.GitignoreFile)); err == nil {
			break
		}
	}
	relative, err := filepath.Rel(dir, name)
	if err != nil {
		return err
	}
	entry := config.GitignoreEntry(relative)
	if glob != "" {
		entry = strings.TrimSuffix(entry, "/") + "/" + glob
	}
	list := path.Join(dir, config.GitignoreFile)
	old, err := root.ReadFile(list)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text := string(old)
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	// An existing entry suffices unless a later "!" line may override it.
	if _, after, listed := strings.Cut("\n"+text, "\n"+entry+"\n"); listed && !strings.Contains("\n"+after, "\n!") {
		return nil
	}
	return root.WriteFile(list, []byte(text+entry+"\n"), 0o600)
}

// ignoreSecrets makes Git ignore the named secrets of an export, and those that f would read if they were added. A
// pipeline replaces the whole configuration, so Git also ignores the record of the base.
func ignoreSecrets(dir string, f *config.File, secrets []string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	errs := []error{ignoreInGit(root, config.BaseFile, "")}
	for _, n := range f.FileRefs() {
		name := filepath.Clean(n.ConfiguredPath)
		switch {
		case !n.Secret || !filepath.IsLocal(name) || !n.IsPushable():
		case n.Kind == schema.File:
			errs = append(errs, ignoreInGit(root, name, ""))
		case name != "." && n.Pattern != "": // at the top, the pattern may match other files too
			errs = append(errs, ignoreInGit(root, name, n.Pattern))
		}
	}
	for _, name := range secrets {
		errs = append(errs, ignoreInGit(root, name, ""))
	}
	return errors.Join(errs...)
}
