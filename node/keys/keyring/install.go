package keyring

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrNothing is returned by Install if the cluster has issued no credentials to the node.
var ErrNothing = errors.New("nothing to install: the files named in the configuration already contain the current certificate")

// Install writes the cluster-issued credentials to the configured files, so that they survive the loss of the
// data directory. It returns the files written. It can be repeated after an interruption, and is safe while
// the node runs.
func (r *Ring) Install(certFile, keyFile string) (written []string, err error) {
	if r.given == nil {
		return nil, ErrNothing
	}
	g := r.given
	type file struct {
		path, text string
		mode       fs.FileMode
	}
	files := []file{{r.caFile, g.CA, 0o644}, {keyFile, g.Key, 0o600}, {certFile, g.Certificate, 0o644}}
	if g.CA == "" {
		files = files[1:]
	}
	if g.CAKey != "" && r.keyFile != "" {
		files = append(files, file{r.keyFile, g.CAKey, 0o600})
	}
	// Stage all files first. If one is read-only, as in a Kubernetes Secret, none is changed.
	var ready []string
	defer func() {
		for _, path := range ready[len(written):] {
			_ = os.Remove(path + ".new") // the next call also removes it
		}
	}()
	for _, f := range files {
		path, err := stageFile(f.path, f.text, f.mode)
		if err != nil {
			return nil, fmt.Errorf("cannot install the new certificate files; run the command again: %w", err)
		}
		ready = append(ready, path)
	}
	for i, path := range ready {
		if err := os.Rename(path+".new", path); err != nil {
			return written, fmt.Errorf("cannot install the new certificate files; run the command again: %w", err)
		}
		written = append(written, files[i].path)
	}
	return written, nil
}

// Finish completes an interrupted Install, which leaves a mismatched certificate and key that prevent startup.
// It reports whether it did.
func (r *Ring) Finish(certFile, keyFile string) bool {
	if r.given == nil {
		return false
	}
	cert, _ := os.ReadFile(certFile) // an unreadable file simply does not match
	key, _ := os.ReadFile(keyFile)
	if string(cert) != r.given.Certificate && string(key) != r.given.Key {
		return false
	}
	_, err := r.Install(certFile, keyFile)
	return err == nil
}

// stageFile writes text to path + ".new" with the owner of path, after following symlinks. It returns the
// resolved path.
func stageFile(path, text string, mode fs.FileMode) (string, error) {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	fresh := path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	f, err := os.OpenFile(fresh, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(text)
	if before, absent := os.Stat(path); absent == nil && err == nil {
		err = chownLike(f, before)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(fresh))
	}
	return path, nil
}
