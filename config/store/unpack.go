package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/textfile"
)

const (
	// stagedName is the file that is being written. displacedDir holds the files that have been taken out of the
	// directory, until it is known whether they were edited. Editors ignore locks, so a file is examined only then.
	stagedName   = "pushed-files/staged"
	displacedDir = "pushed-files/displaced"
	// maxDisplaceAttempts limits how often a file is displaced that another program keeps creating.
	maxDisplaceAttempts = 3
)

// planFiles selects the file set to unpack and the files that it changes, and stores them in in.setID, in.manifest and
// in.incoming. Before the first set is unpacked, it also stores the current files for a rollback.
func (in *installation) planFiles() (err error) {
	if in.SettingsOnly {
		return nil
	}
	state := &in.incoming
	if in.previous != nil {
		*state = *in.previous
	}
	in.setID = in.previous.FileSetID(in.Shared.Digest, in.Shared.FileSetID)
	sets := map[string]string{}
	maps.Copy(sets, state.Incoming)
	if _, err := in.store.Manifest(in.current.FileSetID); err == nil && in.previous == nil && in.current.FileSetID != "" {
		sets[in.current.FileSetID] = in.current.FileSetID // an earlier release has switched to it without unpacking it
	}
	in.setID = cmp.Or(in.setID, sets[in.current.FileSetID]) // a version without files keeps those in use
	in.manifest, err = in.store.Manifest(in.setID)
	if err != nil {
		return err
	}
	if in.setID == "" {
		state.Changed = nil
		return nil
	}
	if state.UnpackedSetID == "" && len(sets) == 0 && in.RunningDigest != "" && in.old != nil {
		if err := in.withConfinedDir(in.storeOriginals); err != nil {
			return fmt.Errorf("cannot keep the current files for a rollback: %w", err)
		}
	}
	sets[in.Shared.FileSetID] = in.setID
	state.Incoming = sets
	base, err := in.store.Manifest(state.UnpackedSetID)
	if err != nil {
		base = &Manifest{} // every file that differs then counts as an edit
	}
	changed := slices.Clone(state.Changed)
	for _, m := range in.knownSets() {
		changed = append(changed, ChangedFiles(base, m)...)
	}
	if in.DiscardEdits || state.UnpackedSetID == "" {
		changed = slices.Concat(changed, ChangedFiles(&Manifest{}, in.manifest), ReferencedFiles(in.next))
	}
	slices.Sort(changed)
	state.Changed = slices.Compact(changed)
	// An empty directory has no changed file, so the node does not read it from the store. unpack reports any error.
	_ = in.withConfinedDir(in.makeDirs)
	return nil
}

// knownSets returns the manifests of the sets from which the directory may have files.
func (in *installation) knownSets() (all []*Manifest) {
	for _, id := range slices.AppendSeq([]string{in.incoming.UnpackedSetID}, maps.Values(in.incoming.Incoming)) {
		if m, err := in.store.Manifest(id); err == nil {
			all = append(all, m)
		}
	}
	return all
}

// storeOriginals stores the files of a configuration that has no set, before a version replaces them.
func (in *installation) storeOriginals(t confinedDir) (err error) {
	names := slices.Concat(ReferencedFiles(in.old), ChangedFiles(&Manifest{}, in.manifest))
	slices.Sort(names)
	m := &Manifest{Key: in.manifest.Key}
	for _, name := range slices.Compact(names) {
		if info, err := t.Stat(name); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if f, err := t.Open(name); err == nil && f.Close() == nil { // the node does not use a file that it cannot read
			file, listed := in.manifest.Find(name)
			m.Files = append(m.Files, File{Path: name, Secret: file.Secret || !listed})
		}
	}
	in.incoming.OriginalDigest = in.RunningDigest
	in.incoming.OriginalFiles, err = in.store.Add(m, func(name string) (io.ReadCloser, error) { return t.Open(name) })
	return err
}

// makeDirs creates the directories that the set has even if they are empty.
func (in *installation) makeDirs(t confinedDir) error {
	for _, dir := range in.manifest.Dirs {
		if t.exists(dir) {
			continue
		}
		if err := t.makeDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// unpack makes the changed files in the directory equal to those of the set.
func (in *installation) unpack(t confinedDir) error {
	for _, location := range t.list(displacedDir, maxSetFiles) { // left by a crash
		if err := in.deleteOrSaveDisplaced(t, strings.TrimPrefix(location, displacedDir+"/")); err != nil {
			return err
		}
	}
	if err := in.makeDirs(t); err != nil {
		return err
	}
	for _, name := range in.incoming.Changed {
		var err error
		file, listed := in.manifest.Find(name)
		if listed && in.isCurrent(t, in.manifest, file) {
			continue
		}
		switch {
		case listed && belongsToNode(in.next, name):
			err = errBelongsToNode
		case listed:
			err = in.installFile(t, file)
		case !belongsToNode(in.next, name) && !in.isUsedLocally(name):
			err = in.moveAside(t, name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// isCurrent reports whether the directory has a file of m, and protects it if it is secret.
func (c *WorkingCopy) isCurrent(t confinedDir, m *Manifest, file File) bool {
	info, err := t.Stat(file.Path)
	return err == nil && !(file.Secret && textfile.IsExposed(info)) && c.hasContent(t, file.Path, m, file.Path)
}

var errBelongsToNode = errors.New("this is one of the node's own files, which are never replaced; give the shared file another name")

// belongsToNode reports whether a relative path names a key, the data or another file of the node itself.
func belongsToNode(f *config.File, name string) bool {
	full := filepath.Join(filepath.Dir(f.Path()), name)
	return IsReservedPath(f.Path(), name) || name == "ca.key" || slices.ContainsFunc(f.FileRefs(), func(n config.FileRef) bool {
		contains := strings.HasPrefix(full, n.Path+"/") && strings.HasPrefix(n.Path, filepath.Dir(f.Path())+"/")
		return n.NodeSpecific && !n.IsPushable() && (full == n.Path || contains)
	})
}

// isUsedLocally reports whether the new configuration uses a file of the directory that is not part of its version.
func (in *installation) isUsedLocally(name string) bool {
	full := filepath.Join(in.dir, name)
	return slices.ContainsFunc(slices.Concat(in.next.FileRefs(), in.next.IndirectFileRefs()), func(n config.FileRef) bool {
		if filepath.IsAbs(n.ConfiguredPath) {
			return n.Kind != schema.Output && n.Covers(full)
		}
		return n.NodeSpecific && n.IsPushable() && n.Covers(name)
	})
}

// installFile copies a file of the set into the directory. A hard link would let an edit change the stored version.
func (in *installation) installFile(t confinedDir, file File) error {
	mode := fs.FileMode(privateMode)
	if info, err := t.Lstat(file.Path); err == nil && info.Mode().IsRegular() && !file.Secret {
		// Keep the read permissions of the group and of others.
		mode |= info.Mode().Perm() & 0o044
	}
	content, err := in.store.Open(in.setID, file.Path)
	if err != nil {
		return err
	}
	if err := errors.Join(t.write(stagedName, content, mode), content.Close()); err != nil {
		return err
	}
	defer in.notifyStep()
	// Another process may create the file again after it has been moved aside.
	for attempt := 1; ; attempt++ {
		if err := in.moveAside(t, file.Path); err != nil {
			return err
		}
		if err := t.moveNoReplace(stagedName, file.Path); !errors.Is(err, fs.ErrExist) || attempt == maxDisplaceAttempts {
			return err
		}
	}
}

// moveAside takes a file out of the directory, if it exists.
func (in *installation) moveAside(t confinedDir, name string) error {
	if !t.exists(name) {
		return nil
	}
	if err := t.move(name, filepath.Join(displacedDir, name)); err != nil {
		return err
	}
	in.notifyStep()
	return in.deleteOrSaveDisplaced(t, name)
}

// deleteOrSaveDisplaced deletes a displaced file that is part of a stored version, and saves any other.
func (in *installation) deleteOrSaveDisplaced(t confinedDir, name string) error {
	defer in.notifyStep()
	location := filepath.Join(displacedDir, name)
	if slices.ContainsFunc(in.knownSets(), func(m *Manifest) bool { return in.hasContent(t, location, m, name) }) {
		return t.Remove(location)
	}
	_, err := t.saveEdit(location, name, in.now)
	return err
}

// CheckUnpack returns an error if the set of f, a configuration that is being validated, could not be unpacked.
func (c *WorkingCopy) CheckUnpack(f *config.File) error {
	m, err := c.store.Manifest(f.PushedFiles)
	if err != nil {
		return err
	}
	return c.withConfinedDir(func(t confinedDir) error {
		for _, file := range m.Files {
			if c.isCurrent(t, m, file) {
				continue
			}
			err := t.checkWritable(filepath.Dir(file.Path))
			if belongsToNode(f, file.Path) || IsReservedPath(c.path, file.Path) {
				err = errBelongsToNode
			}
			if err != nil {
				return fmt.Errorf("cannot update %s: %w", filepath.Join(c.dir, file.Path), err)
			}
		}
		return nil
	})
}
