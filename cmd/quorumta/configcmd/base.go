package configcmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/internal/textfile"
)

// maxBases limits the versions that an exported directory lists.
const maxBases = 50

// Base describes which version a directory was edited from.
type Base struct {
	// Digests is the value for api.PushRequest.BaseDigests, and is "" if no base is recorded.
	Digests string
	// Own is set for the directory of a node that has stored a version.
	Own bool
	// State is nil unless the directory is a working copy.
	State    *config.DirectoryState
	mainPath string
}

// ReadBase returns the versions from which the directory of the configuration file mainPath was edited. A node's working
// copy records its version in its state, and an exported directory lists its versions in config.BaseFile.
//
// Call it before reading any other file. A concurrent update then makes the base look older than the files, and never newer.
func ReadBase(mainPath string) (Base, error) {
	b := Base{State: config.ReadDirectoryState(mainPath), mainPath: mainPath}
	_, err := os.Stat(config.PushedFilesDir(mainPath))
	b.Own = err == nil
	if b.State != nil {
		b.Digests = b.State.Digest
	}
	text, err := textfile.Read(b.file())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return b, fmt.Errorf("cannot read which configuration the directory is based on: %w", err)
	}
	b.Digests = strings.TrimSpace(b.Digests + "\n" + string(text))
	return b, nil
}

// file returns the path of the file in which an exported directory lists its base versions.
func (b Base) file() string { return filepath.Join(filepath.Dir(b.mainPath), config.BaseFile) }

// Check returns an error if a working copy's files do not all come from its base.
func (b Base) Check() error {
	if b.State == nil && !b.Own {
		return nil
	}
	text, err := textfile.Read(b.mainPath)
	if err != nil {
		return err
	}
	_, shared, err := config.SplitFile(nil, b.mainPath, text)
	switch source := config.Provenance(text); {
	case err != nil:
		return err
	case b.State == nil && shared.FileSetID != "": // its files may be older than the cluster's
		return errors.New("nothing was changed, because the node has not unpacked the cluster's files into its directory; " +
			"run quorumta apply --discard, which saves your file, and repeat the edit")
	case b.State == nil:
		return nil
	case b.State.Incoming[shared.FileSetID] != "":
		return errors.New("nothing was changed, because the node has not finished updating its directory; try again, or see quorumta cluster status")
	case strings.HasPrefix(source, config.StoredProvenancePrefix) && len(b.State.Sources) > 0 && !slices.Contains(b.State.Sources, source):
		return fmt.Errorf("nothing was changed, because %s was saved from an older version (%s), and would undo the later changes in quorumta cluster config list; "+
			"run quorumta apply --discard, which saves your file, and repeat the edit, or use --accept stale-directory or --force",
			b.mainPath, strings.TrimPrefix(source, config.StoredProvenancePrefix))
	}
	return nil
}

// Record appends the digest of a version that an exported directory has pushed to the directory's file of base
// versions, which keeps the latest maxBases. It does nothing for a node's own directory, or if no base is recorded.
func (b Base) Record(digest string) error {
	all := strings.Fields(b.Digests)
	if b.Own || len(all) == 0 || slices.Contains(all, digest) {
		return nil
	}
	all = append(all[max(0, len(all)-maxBases+1):], digest)
	return os.WriteFile(b.file(), []byte(strings.Join(all, "\n")+"\n"), 0o600)
}

// writeBase records the base of a new export.
func writeBase(dir, digest string) error {
	return os.WriteFile(filepath.Join(dir, config.BaseFile), []byte(digest+"\n"), 0o600)
}
