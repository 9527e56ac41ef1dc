package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/config"
	"quorumta/config/store"
)

// update is the change of "quorumta apply FILE".
type update struct {
	// names holds the relative paths of the files, except the main configuration file.
	names []string
	// withSettings is set if the command names the configuration file, or one that it includes.
	withSettings bool
	// source takes the place of the configuration file. text and shared are as readConfig returns them.
	source []byte
	text   string
	shared config.Part
}

// uploadUpdate uploads a version that differs from the node's only in c.Files, and returns a text that refers to it.
// stale says why the directory's settings are outdated, if they are, and refuses only an update that includes them.
func (c *ApplyCommand) uploadUpdate(
	ctx context.Context, client *api.Client, s cli.Streams, mainPath string, base configcmd.Base, stale error,
) (text string, shared config.Part, err error) {
	u, err := planUpdate(mainPath, c.Files, base.State)
	if err != nil {
		return "", shared, err
	}
	if u.withSettings && stale != nil {
		return "", shared, stale
	}
	stored, err := store.NewFileSets(config.PushedFilesDir(mainPath)).Manifest(base.State.UnpackedSetID)
	if err != nil {
		return "", shared, err
	}
	dir, err := store.OpenUpdate(mainPath, u.source, stored, u.names)
	if err != nil {
		return "", shared, err
	}
	defer func() { _ = dir.Close() }()
	if u.withSettings {
		err = dir.AddIncludes()
	}
	if err == nil && !c.Check && c.Since == "" {
		err = dir.ChownToNode()
	}
	if err == nil {
		err = dir.Restrict(stored, u.names)
	}
	if err != nil {
		return "", shared, err
	}
	printNotes(s, dir.Notes)
	id, err := configcmd.Upload(ctx, client, dir)
	return store.WithFileSetID(u.text, id), u.shared, err
}

// planUpdate returns the update of some files in the directory around mainPath, which has this state. Unless they include
// the settings, it has those of the node's version, whatever edits the configuration file has.
func planUpdate(mainPath string, files []string, state *config.DirectoryState) (u update, err error) {
	if state == nil || state.UnpackedSetID == "" {
		return u, errors.New("the cluster has not stored this directory yet; first run quorumta apply without naming files")
	}
	text, f, err := store.ReadParsableSettings(mainPath)
	if err != nil {
		return u, err
	}
	for _, file := range files {
		name, err := nameInDirectory(filepath.Dir(mainPath), file)
		if err != nil {
			return u, err
		}
		u.withSettings = u.withSettings || slices.Contains(f.Files(), filepath.Join(filepath.Dir(mainPath), name))
		if name != filepath.Base(mainPath) {
			u.names = append(u.names, name)
		}
	}
	if u.withSettings {
		u.source = text
		u.text, u.shared, err = readConfig(mainPath)
		return u, err
	}
	own, _, err := config.SplitFile(nil, mainPath, text)
	if err != nil {
		return u, err
	}
	u.shared, err = config.ParseSharedPart(nil, []byte(state.Text))
	if err != nil {
		return u, err
	}
	u.source, _ = config.MergeParts(own, u.shared, "the cluster-wide settings")
	u.text = state.Text
	return u, u.checkPasswords(mainPath)
}

// checkPasswords returns an error if the update has a password that may belong to the unapplied edits of the settings.
func (u update) checkPasswords(mainPath string) error {
	if _, edited, err := config.ReadParts(nil, mainPath); err == nil && edited.SettingsDigest == u.shared.SettingsDigest {
		return nil
	}
	applied, err := config.DecodeLeniently(nil, u.shared.Text, mainPath, "")
	if err != nil {
		return err
	}
	for _, ref := range applied.FileRefs() {
		if ref.IsPassword() && store.IsCovered(filepath.Clean(ref.ConfiguredPath), u.names) {
			return fmt.Errorf("nothing was changed, because %s has edits too, and without them %s could be sent to the wrong server; "+
				"run quorumta apply without naming files", mainPath, ref.ConfiguredPath)
		}
	}
	return nil
}

// nameInDirectory returns the path of a file relative to the node's directory dir.
func nameInDirectory(dir, file string) (string, error) {
	full, err := filepath.Abs(file)
	if err != nil {
		return "", err
	}
	if name, inside := strings.CutPrefix(full, dir+"/"); inside {
		return name, nil
	}
	// A relative name that does not exist in the working directory is taken as relative to the node's directory.
	if _, err := os.Stat(full); err == nil || !filepath.IsLocal(file) {
		return "", cli.UsageError{Text: fmt.Sprintf("%s is not a file in %s; copy it there first", full, dir)}
	}
	return filepath.Clean(file), nil
}
