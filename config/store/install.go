package store

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"quorumta/config"
	"quorumta/internal/textfile"
)

// InstallOptions is a configuration to install, and how to install it.
type InstallOptions struct {
	// Shared is the cluster-wide part. The store must have the set that it names.
	Shared config.Part
	// Provenance says where it comes from, for a comment in the file.
	Provenance string
	// DiscardEdits also replaces the edits of files that the version does not change.
	DiscardEdits bool
	// SettingsOnly replaces only the configuration file, for a witness.
	SettingsOnly bool

	// The other fields describe a running node, and are optional. Reload makes it load its configuration file.
	// After an error, it must keep its previous configuration.
	Reload func() error
	// RunningDigest is the digest of the configuration that it runs, and AppliedDigest that of the last version installed.
	RunningDigest, AppliedDigest string
	// NodePart replaces the node-specific part of a file that cannot be parsed, if DiscardEdits is set.
	NodePart config.Part
	// KeepEdits changes only the ID of the files in an edited configuration file, which may be invalid. It needs NodePart,
	// and a Reload that does not read the file.
	KeepEdits bool
}

// maxSources limits DirectoryState.Sources.
const maxSources = 50

// installation is one switch to a version.
type installation struct {
	*WorkingCopy
	InstallOptions
	now time.Time
	// previous is the state before the switch, or nil, and incoming the state during it.
	previous *config.DirectoryState
	incoming config.DirectoryState
	// setID is the ID of the files to unpack, and manifest their list. If setID is "", the directory's files stay.
	setID    string
	manifest *Manifest
	// oldText is the content of the configuration file, and current its shared part. newText replaces it.
	oldText, newText []byte
	current          config.Part
	// old and next are decoded from oldText and newText. old is nil if the file is invalid.
	old, next *config.File
	// loadFailed is set if the node could not load the version.
	loadFailed bool
}

// UnpackCurrent unpacks the stored set that the configuration file names, on a node that is not running.
func (c *WorkingCopy) UnpackCurrent() error {
	v, err := c.CurrentVersion()
	if err != nil {
		return err
	}
	v.DiscardEdits = true
	return c.Install(v)
}

// CurrentVersion returns the version in the configuration file. Installing it finishes an interrupted switch.
func (c *WorkingCopy) CurrentVersion() (InstallOptions, error) {
	text, err := textfile.Read(c.path)
	if err != nil {
		return InstallOptions{}, err
	}
	_, shared, err := config.SplitFile(c.Memo, c.path, text)
	return InstallOptions{Shared: shared, Provenance: cmp.Or(config.Provenance(text), "the cluster-wide settings")}, err
}

// Install switches the directory to a version. If the node cannot load that, the directory stays as it was. If only
// unpacking fails, the node runs the version from the store, and another call resumes the switch.
func (c *WorkingCopy) Install(v InstallOptions) error {
	in := &installation{WorkingCopy: c, InstallOptions: v, now: time.Now(), previous: c.State()}
	if err := in.planSettings(); err != nil {
		return err
	}
	if err := in.planFiles(); err != nil {
		return err
	}
	if err := in.commit(); err != nil {
		if !in.loadFailed || v.DiscardEdits || v.KeepEdits || in.setID == "" || len(c.ReportEdits().Edited) == 0 {
			return err
		}
		v.DiscardEdits = true // an unfinished edit on one node must not keep a valid version from it
		return c.Install(v)
	}
	if v.SettingsOnly {
		return nil
	}
	if err := in.finish(); err != nil {
		return fmt.Errorf("the node runs the new configuration from its stored copy and ignores edits, because it cannot update %s: %w", c.dir, err)
	}
	return nil
}

// commit records the incoming state, saves a copy of edited settings, replaces the configuration file and reloads the
// node if necessary. If the node cannot load the version, commit restores the file and the previous state.
func (in *installation) commit() error {
	stateChanged := len(in.incoming.Changed) > 0 && !reflect.DeepEqual(&in.incoming, in.previous)
	if stateChanged {
		if err := in.writeState(&in.incoming); err != nil {
			return err
		}
	}
	savedPath, err := in.saveSettings()
	if err == nil {
		err = in.replaceSettings(in.oldText, in.newText)
	}
	if err == nil && (stateChanged || in.RunningDigest != in.Shared.Digest || in.current.Digest != in.Shared.Digest) {
		err = in.reload()
		if err != nil {
			in.loadFailed = true
			if restoreErr := in.replaceSettings(in.newText, in.oldText); restoreErr != nil {
				return errors.Join(err, restoreErr)
			}
			if savedPath != "" { // the edit is back in its place
				err = errors.Join(err, in.withConfinedDir(func(t confinedDir) error { return t.Remove(savedPath) }))
			}
		}
	}
	if err != nil && stateChanged {
		return errors.Join(err, in.writeState(in.previous))
	}
	return err
}

// finish performs steps 3 and 4.
func (in *installation) finish() error {
	if err := in.withConfinedDir(in.unpack); err != nil {
		return err
	}
	merged, err := in.restoreIncludes()
	if err != nil {
		return err
	}
	done := config.DirectoryState{
		Digest: in.Shared.Digest, UnpackedSetID: in.Shared.FileSetID, Settings: in.Shared.SettingsDigest, Merged: merged,
		OriginalDigest: in.incoming.OriginalDigest, OriginalFiles: in.incoming.OriginalFiles,
	}
	if in.Shared.FileSetID != "" {
		done.Text = string(in.Shared.Text)
	} else {
		done.OriginalDigest = ""
		done.OriginalFiles = ""
	}
	if in.incoming.Settings == in.Shared.SettingsDigest {
		done.Sources = in.incoming.Sources[max(0, len(in.incoming.Sources)-maxSources):]
	}
	done.Sources = append(slices.Clone(done.Sources), in.Provenance)
	if err := in.writeState(&done); err != nil {
		return err
	}
	if len(in.incoming.Changed) == 0 && (in.previous != nil || in.setID == "") {
		return nil // the node has read nothing from the store
	}
	if err := in.reload(); err != nil {
		return errors.Join(err, in.writeState(&in.incoming))
	}
	return nil
}

// reload calls InstallOptions.Reload, if there is one.
func (in *installation) reload() error {
	if in.Reload == nil {
		return nil
	}
	return in.Reload()
}
