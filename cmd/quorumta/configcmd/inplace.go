package configcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// writeInPlace writes the draft to its directory, and reloads the node if there is one. It restores the files if
// that fails.
func (d *draft) writeInPlace(ctx context.Context, w io.Writer) error {
	if _, err := config.DecodeLeniently(nil, d.text, d.file.Path(), ""); err != nil {
		return fmt.Errorf("nothing was changed, because the result would be invalid: %w", err)
	}
	mainPath := filepath.Base(d.file.Path())
	files := maps.Clone(d.secrets)
	names := slices.Sorted(maps.Keys(files))
	if config.IsExport(d.root.FS()) {
		for _, name := range names {
			if err := ignoreInGit(d.root, name, ""); err != nil {
				return fmt.Errorf("nothing was changed, because %s cannot be added to %s: %w", name, config.GitignoreFile, err)
			}
		}
	}
	if old, _ := textfile.Read(d.file.Path()); !bytes.Equal(old, d.text) {
		files[mainPath] = d.text
		names = append(names, mainPath) // last, because it refers to the others
	}
	var undo []func() error
	fail := func(err error) error {
		for _, restore := range slices.Backward(undo) {
			err = errors.Join(err, restore())
		}
		return err
	}
	for _, name := range names {
		restore, err := d.replaceFile(name, files[name])
		if err != nil {
			return fail(fmt.Errorf("cannot write %s in %s: %w", name, d.root.Name(), err))
		}
		undo = append(undo, restore)
	}
	const otherChanges = "the configuration has other changes too, so run quorumta apply"
	outcome := "push or deploy them to apply the change"
	switch {
	case d.awaitsApply:
		outcome = otherChanges
	case d.client == nil:
		if d.file.Cluster.ManagedBy != "files" && config.ReadDirectoryState(d.file.Path()) != nil {
			outcome = "run quorumta apply"
		}
	case d.status.Nodes[0].Configuration.ReloadPending:
		outcome = otherChanges
	default:
		outcome = "the node has reloaded them"
		if err := d.reloadFiles(ctx, names); errors.Is(err, api.ErrOutcomeUnknown) {
			return fmt.Errorf("the files were changed; run quorumta reload: %w", err)
		} else if err != nil {
			return fail(fmt.Errorf("the change was undone, because the node could not reload: %w", err))
		}
	}
	for _, name := range d.obsolete {
		if err := d.root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			fmt.Fprintln(w, "cannot delete a file that is no longer used:", err)
		}
	}
	_, err := fmt.Fprintf(w, "changed the files in %s; %s\n", d.root.Name(), outcome)
	return err
}

// reloadFiles makes the node load the named files, even if it has problems with others.
func (d *draft) reloadFiles(ctx context.Context, names []string) error {
	_, refusal := d.client.Call(ctx, api.ProcNodeReload, api.ReloadRequest{}) // unlike a partial reload, this reports the reason for a refusal
	if refusal == nil || errors.Is(refusal, api.ErrOutcomeUnknown) {
		return refusal
	}
	r, err := d.client.Call(ctx, api.ProcNodeReload, api.ReloadRequest{Partial: true})
	if errors.Is(err, api.ErrOutcomeUnknown) {
		return err
	}
	if err != nil || slices.ContainsFunc(r.Rejected, func(x api.RejectedEdit) bool { return slices.Contains(names, x.File) }) {
		return refusal
	}
	return nil
}

// replaceFile atomically replaces or creates a file, and returns a function that undoes this. An existing file keeps
// its owner and mode. A new one is private to the owner of the configuration file.
func (d *draft) replaceFile(name string, content []byte) (restore func() error, err error) {
	oldInfo, err := d.root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		oldInfo, err = d.root.Stat(filepath.Base(d.file.Path()))
		if err == nil {
			err = d.makeParent(name, oldInfo)
		}
		if err != nil {
			return nil, err
		}
		return func() error { return d.root.Remove(name) }, d.writeFile(name, content, 0o600, oldInfo)
	}
	if err != nil {
		return nil, err
	}
	if !oldInfo.Mode().IsRegular() {
		return nil, errors.New("it is a symbolic link or not a regular file; use --dir with the directory that has the original")
	}
	old, err := d.root.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return func() error { return d.writeFile(name, old, oldInfo.Mode().Perm(), oldInfo) }, d.writeFile(name, content, oldInfo.Mode().Perm(), oldInfo)
}

// makeParent creates the directory of a file if it is missing.
func (d *draft) makeParent(name string, owner fs.FileInfo) error {
	if err := d.root.Mkdir(filepath.Dir(name), 0o750); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	dir, err := d.root.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	return errors.Join(chownIfRoot(dir, owner), dir.Close())
}

// writeFile writes and syncs a temporary file, and renames it to name.
func (d *draft) writeFile(name string, content []byte, mode fs.FileMode, owner fs.FileInfo) error {
	temporary := fmt.Sprint(name, ".new", os.Getpid())
	f, err := d.root.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	err = errors.Join(err, chownIfRoot(f, owner), f.Chmod(mode), f.Sync(), f.Close())
	if err == nil {
		err = d.root.Rename(temporary, name)
	}
	if err != nil {
		return errors.Join(err, d.root.Remove(temporary))
	}
	return fileutil.SyncDir(filepath.Join(d.root.Name(), filepath.Dir(name)))
}

// chownIfRoot gives f the owner of another file, if this process may do so.
func chownIfRoot(f *os.File, owner fs.FileInfo) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return fileutil.ChownLike(f, owner)
}
