package keyring

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrNothing: the cluster gave the node nothing that its configuration has not.
var ErrNothing = errors.New("nothing to install: the files named in the configuration already contain the current certificate")

// Install writes what the cluster gave the node into the files of its configuration, so that
// it is there when the data directory is lost. Called again after an interruption it does the rest;
// a node that runs does not mind. It returns the files that it has written.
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
	// Where one of them cannot be replaced, as in a Secret of Kubernetes, the others stay as well.
	var ready []string
	defer func() {
		for _, path := range ready[len(written):] {
			_ = os.Remove(path + ".new") // the next call does it, too
		}
	}()
	for _, f := range files {
		path, err := prepare(f.path, f.text, f.mode)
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

// Finish goes on with an Install that was cut off: the files have a certificate and the key of
// another one then, and the node could not start. It reports whether it was that.
func (r *Ring) Finish(certFile, keyFile string) bool {
	if r.given == nil {
		return false
	}
	cert, _ := os.ReadFile(certFile) // what cannot be read is not what was given
	key, _ := os.ReadFile(keyFile)
	if string(cert) != r.given.Certificate && string(key) != r.given.Key {
		return false
	}
	_, err := r.Install(certFile, keyFile)
	return err == nil
}

// prepare writes what is to take the place of a file, or of what a link leads to, beside it, and
// returns where that is. The owner is the same.
func prepare(path, text string, mode fs.FileMode) (string, error) {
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
		err = own(f, before)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(fresh))
	}
	return path, nil
}
