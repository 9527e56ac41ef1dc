package pki

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"quorumta/internal/fileutil"
)

// ErrNothingToInstall is returned by Install if the cluster has issued no credentials to the node.
var ErrNothingToInstall = errors.New("nothing to install: the node's certificate files are already up to date")

// Install writes the cluster-issued credentials to the configured files, so that they survive the loss of the
// data directory. It returns the files written. It can be repeated after an interruption, and is safe while
// the node runs.
func (r *Keyring) Install(certFile, keyFile string) (written []string, err error) {
	if r.issued == nil {
		return nil, ErrNothingToInstall
	}
	g := r.issued
	type file struct {
		path, text string
		mode       fs.FileMode
	}
	files := []file{{r.caFile, g.CA, 0o644}, {keyFile, g.Key, 0o600}, {certFile, g.Certificate, 0o644}}
	if g.CA == "" {
		files = files[1:]
	}
	if g.CAKey != "" {
		// A node that has no such file configured may have the only copy of the key.
		path := cmp.Or(r.keyFile, filepath.Join(filepath.Dir(keyFile), "ca.key"))
		files = append(files, file{path, g.CAKey, 0o600})
	}
	files = slices.DeleteFunc(files, func(f file) bool {
		text, _ := os.ReadFile(f.path) // an unreadable file differs
		info, err := os.Stat(f.path)
		return err == nil && string(text) == f.text && info.Mode().Perm()&^f.mode == 0
	})
	// Stage all files first. If one is read-only, as in a Kubernetes Secret, none is changed.
	var ready []fileutil.StagedFile
	for _, f := range files {
		owner, err := os.Stat(f.path)
		if err != nil {
			owner, _ = os.Stat(keyFile) // nil if that is new too
		}
		staged, err := fileutil.Stage(fileutil.ResolveSymlinks(f.path), []byte(f.text), f.mode, owner)
		if err != nil {
			return nil, fmt.Errorf("cannot install the new certificate files; run the command again: %w", err)
		}
		defer staged.Discard()
		ready = append(ready, staged)
	}
	for i, staged := range ready {
		if err := staged.Commit(); err != nil {
			return written, fmt.Errorf("cannot install the new certificate files; run the command again: %w", err)
		}
		written = append(written, files[i].path)
	}
	return written, nil
}

// FinishInstall completes an interrupted Install, which leaves a mismatched certificate and key that prevent startup.
// It reports whether it did.
func (r *Keyring) FinishInstall(certFile, keyFile string) bool {
	if r.issued == nil {
		return false
	}
	cert, _ := os.ReadFile(certFile) // an unreadable file simply does not match
	key, _ := os.ReadFile(keyFile)
	if string(cert) != r.issued.Certificate && string(key) != r.issued.Key {
		return false
	}
	_, err := r.Install(certFile, keyFile)
	return err == nil
}
