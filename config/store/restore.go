package store

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/internal/textfile"
)

// Restore gives the file at the absolute path this content, and moves the present file to the saved edits, even if it
// is unreadable. It reports whether that was a change. It leaves files outside the directory alone.
func (c *WorkingCopy) Restore(path string, content []byte) (changed bool, err error) {
	name, inside := strings.CutPrefix(path, c.dir+"/")
	if !inside {
		return false, nil
	}
	if present, err := textfile.Read(path); err == nil && bytes.Equal(present, textfile.Decode(content)) {
		return false, nil
	}
	err = c.withConfinedDir(func(t confinedDir) error {
		mode := fs.FileMode(privateMode)
		if info, err := t.Stat(name); err == nil && path == c.path {
			mode |= info.Mode().Perm() & 0o044
		}
		const staged = ".restored"
		if err := t.write(staged, bytes.NewReader(content), mode); err != nil {
			return err
		}
		if t.exists(name) {
			if _, err := t.saveEdit(name, name, time.Now()); err != nil {
				return err
			}
		}
		return t.move(staged, name)
	})
	if err != nil {
		return false, fmt.Errorf("cannot restore %s: %w", path, err)
	}
	return true, nil
}

// DiscardOffline sets aside the edits of a node that is not running, and reports whether there were any. It returns
// to the node's last accepted configuration, and from there to its version if it has one.
func (c *WorkingCopy) DiscardOffline() (changed bool, err error) {
	state := c.State()
	hasVersion := state != nil && state.Text != ""
	changed, err = c.restoreLastGood()
	switch {
	case errors.Is(err, errNoLastGood) && hasVersion:
		changed = false
	case err != nil, !hasVersion:
		return changed, err
	}
	if len(c.ReportEdits().EditedNames()) == 0 {
		return changed, nil
	}
	v := InstallOptions{Provenance: "the cluster-wide settings", DiscardEdits: true}
	if len(state.Sources) > 0 {
		v.Provenance = state.Sources[len(state.Sources)-1]
	}
	v.Shared, err = config.ParseSharedPart(c.Memo, []byte(state.Text))
	if err != nil {
		return changed, err
	}
	return true, c.Install(v)
}

var errNoLastGood = errors.New("this node has no stored configuration to return to; undo the edits by hand")

// restoreLastGood restores the settings and files that differ from the last accepted configuration.
func (c *WorkingCopy) restoreLastGood() (changed bool, err error) {
	store := OpenLastGood(c.path, "")
	text, err := store.ReadSettings()
	if errors.Is(err, fs.ErrNotExist) {
		return false, errNoLastGood
	}
	if err != nil {
		return false, err
	}
	nodePart, shared, err := config.SplitFile(c.Memo, c.path, text)
	if err != nil {
		return false, fmt.Errorf("the last accepted copy of %s is damaged: %w", filepath.Base(c.path), err)
	}
	if currentNode, currentShared, err := config.ReadParts(c.Memo, c.path); err != nil ||
		currentNode.Digest != nodePart.Digest || currentShared.Digest != shared.Digest {
		changed, err = c.Restore(c.path, text)
		if err != nil {
			return false, err
		}
	}
	for _, path := range store.Paths() {
		content, err := store.ReadFile(path)
		if err != nil {
			return changed, err
		}
		restored, err := c.Restore(path, content)
		if err != nil {
			return changed, err
		}
		changed = changed || restored
	}
	return changed, nil
}
