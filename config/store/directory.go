package store

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/value"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// MainFile is the name of the configuration file in a directory that is pushed.
const MainFile = "quorumta.yaml"

// Directory is an administrator's directory, with the files that its configuration refers to.
type Directory struct {
	// Notes name the files that are left out, one sentence each.
	Notes []string

	path string
	// root confines reading to the directory, even through symbolic links.
	root         *os.Root
	config       *config.File
	identityKeys identityKeys
	secretTables secretTables
	files        map[string]File
	dirs         []string
	layout       string
	// edited holds the files that exist only in memory, and pushed the paths below root of those that come from the
	// node's pushed set.
	edited map[string][]byte
	pushed map[string]string
	// isCheckout is set if the cluster may supply missing files. absences lists those.
	isCheckout bool
	absences   []absence
}

// openDirectory finds the files to push from dir. It fails if the configuration has inline secrets, or refers by
// a relative path to a file that is missing, outside dir or a node's own key. The caller must close the result.
func openDirectory(dir string) (*Directory, error) {
	return OpenDirectoryOf(filepath.Join(dir, MainFile))
}

// OpenDirectoryOf is like openDirectory for the directory of the configuration file main, which may have any name.
func OpenDirectoryOf(main string) (*Directory, error) { return openDirectoryOf(main, false) }

// openDirectoryOf implements OpenDirectoryOf and OpenCheckout.
func openDirectoryOf(main string, isCheckout bool) (*Directory, error) {
	text, err := textfile.Read(main)
	if err != nil {
		return nil, fmt.Errorf("the directory must contain the configuration as %s: %w", MainFile, err)
	}
	d := &Directory{files: map[string]File{}, pushed: map[string]string{}, isCheckout: isCheckout}
	d.config, err = config.DecodeLeniently(nil, text, main, "")
	if err != nil {
		return nil, err
	}
	d.path = filepath.Dir(d.config.Path())
	if err := d.collect(func(config.FileRef) bool { return true }); err != nil {
		return nil, err
	}
	return d, nil
}

// collect opens the directory and adds the files of the wanted needs.
func (d *Directory) collect(wanted func(config.FileRef) bool) (err error) {
	if err := RejectInlineSecrets(d.config); err != nil {
		return err
	}
	d.identityKeys = readIdentityKeys(d.config)
	d.secretTables = findSecretTables(d.config)
	d.root, err = os.OpenRoot(d.path)
	if err != nil {
		return err
	}
	var errs []error
	for _, n := range d.config.FileRefs() {
		if !wanted(n) {
			continue
		}
		if err := d.addFileRef(n); err != nil {
			errs = append(errs, d.config.ErrorAt(n.Key, err.Error()))
		}
	}
	if err := errors.Join(append(errs, checkLimits(slices.Collect(maps.Values(d.files))))...); err != nil {
		return errors.Join(err, d.Close())
	}
	return nil
}

// sourcePath returns the path below the root from which a file is read.
func (d *Directory) sourcePath(name string) string { return cmp.Or(d.pushed[name], name) }

// open opens one of the files.
func (d *Directory) open(name string) (io.ReadCloser, error) {
	if content, ok := d.edited[name]; ok {
		return io.NopCloser(bytes.NewReader(content)), nil
	}
	return d.root.Open(d.sourcePath(name))
}

// Config returns the directory's configuration.
func (d *Directory) Config() *config.File { return d.config }

// ReadFile returns the content that a push would give a file. ok is false if the push lacks the file.
func (d *Directory) ReadFile(name string) (content []byte, ok bool, err error) {
	if _, ok := d.files[name]; !ok {
		return nil, false, nil
	}
	in, err := d.open(name)
	if err != nil {
		return nil, true, unreadableFileError(name, err)
	}
	content, err = io.ReadAll(in)
	return content, true, errors.Join(err, in.Close())
}

// SecretPaths returns the sorted paths of the files with keys, passwords or other secrets.
func (d *Directory) SecretPaths() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.files)), func(name string) bool { return !d.files[name].Secret })
}

// CopyTo writes the files to the directory dir, for their owner only.
func (d *Directory) CopyTo(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for _, name := range d.dirs {
		if err := root.MkdirAll(name, 0o700); err != nil {
			return err
		}
	}
	for name, f := range d.files {
		if f.Included {
			continue
		}
		content, _, err := d.ReadFile(name)
		if err == nil {
			err = errors.Join(root.MkdirAll(path.Dir(name), 0o700), root.WriteFile(name, content, 0o600))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Close releases the directory.
func (d *Directory) Close() error { return d.root.Close() }

// localAdvice says how to keep a file out of a push.
const localAdvice = "use an absolute path for a file that is installed on each node"

// addFileRef adds the files that one setting refers to. It adds a note for those that are not pushed, and fails if a
// required file is missing or outside the directory.
func (d *Directory) addFileRef(ref config.FileRef) error {
	if !ref.IsPushable() {
		if !ref.NodeSpecific && ref.Key != "include" && (ref.Kind == schema.File || ref.Kind == schema.Directory) && strings.HasPrefix(ref.Path, d.path+"/") {
			reason := ref.Key + " names it by an absolute path"
			if !filepath.IsAbs(ref.ConfiguredPath) {
				reason = "it belongs to this node's own certificate, which you must renew on each node"
			}
			d.addNote("%s is not pushed, because %s.", ref.Path, reason)
		}
		return nil
	}
	name := filepath.Clean(ref.ConfiguredPath)
	if _, ok := d.edited[name]; ok {
		return d.addFile(ref, name)
	}
	_, err := d.root.Stat(d.sourcePath(name))
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case ref.NodeSpecific && (missing || !filepath.IsLocal(name)):
		return d.reportAbsence(absence{ref: ref, message: fmt.Sprintf("%s (%s) is not in the directory, so each node uses its own.", name, ref.Key)})
	case !filepath.IsLocal(name):
		return fmt.Errorf("%s is outside the directory; move it there, or %s", ref.ConfiguredPath, localAdvice)
	case missing && ref.Optional:
		return d.reportAbsence(absence{ref: ref, message: fmt.Sprintf("%s (%s) is not in the directory, so no node will have it.", name, ref.Key)})
	case missing:
		message := name + " is not in the directory; add it, or " + localAdvice
		if d.isLoginTable(ref) {
			message += ". For a new login backend, quorumta user add creates the password file"
		}
		return d.reportAbsence(absence{ref: ref, message: message, required: true})
	case err != nil:
		return unreadableFileError(name, err)
	case ref.Kind == schema.File:
		return d.addFile(ref, name)
	}
	if name != "." {
		d.dirs = append(d.dirs, name)
	}
	names, err := d.matchingFiles(ref, name)
	for _, name := range names {
		err = errors.Join(err, d.addFile(ref, name))
	}
	if len(names) == 0 && err == nil && ref.Pattern != "" {
		return d.reportAbsence(absence{ref: ref, message: fmt.Sprintf("No file matches %s (%s).", path.Join(name, ref.Pattern), ref.Key)})
	}
	return err
}

// isLoginTable reports whether n is the file of a table from which a login backend reads passwords.
func (d *Directory) isLoginTable(n config.FileRef) bool {
	for i, l := range d.config.Lookups {
		if n.Key == fmt.Sprintf("lookups[%d].file", i) {
			return slices.ContainsFunc(d.config.Logins, func(login value.Login) bool { return strings.Contains(login.Password, "lookups."+l.Name+".") })
		}
	}
	return false
}

// addNote adds a sentence to Notes.
func (d *Directory) addNote(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(d.Notes, text) {
		d.Notes = append(d.Notes, text)
	}
}

// unreadableFileError explains why a file of the directory cannot be opened.
func unreadableFileError(name string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("cannot read %s: %w", name, fs.ErrPermission)
	}
	return fmt.Errorf("cannot push %s (%w); a symbolic link must be relative and stay inside the directory, so copy the file there, or %s", name, err, localAdvice)
}

// matchingFiles returns the files in the directory dir that n can name.
func (d *Directory) matchingFiles(n config.FileRef, dir string) (names []string, err error) {
	pattern := n.Pattern
	n.Path = filepath.Join(d.path, dir)
	if n.Secret && (pattern == "*" || n.Table != "") {
		n.Pattern = "" // the computed part may contain slashes
	}
	found, err := n.Files()
	for _, file := range found {
		name := strings.TrimPrefix(file, strings.TrimSuffix(d.path, "/")+"/")
		parts := strings.Split(name, "/")
		if !matchesPattern(pattern, strings.TrimPrefix(file, n.Path+"/")) || IsReservedPath(d.config.Path(), name) || slices.Contains(parts, ".git") {
			continue
		}
		if n.Secret && pattern == "*" && dir == "." && !d.isKey(name) { // the setting does not narrow the choice
			continue
		}
		names = append(names, name)
	}
	return names, err
}

// matchesPattern reports whether a path below a directory matches its config.FileRef.Pattern, which may be "".
func matchesPattern(pattern, name string) bool {
	// Hiding the slashes from path.Match lets * match across directories.
	matches, _ := path.Match(strings.ReplaceAll(pattern, "/", "\x00"), strings.ReplaceAll(name, "/", "\x00"))
	return pattern == "" || matches
}

// maxKeyBytes is how much of a file is examined for private keys.
const maxKeyBytes = 64 << 10

// readHead returns the beginning of a regular file, and its size.
func (d *Directory) readHead(name string) (text []byte, size int64, err error) {
	if content, ok := d.edited[name]; ok {
		return content, int64(len(content)), nil
	}
	info, err := d.root.Stat(d.sourcePath(name)) // opening a FIFO would block
	if err != nil {
		return nil, 0, unreadableFileError(name, err)
	}
	if !info.Mode().IsRegular() {
		return nil, 0, fmt.Errorf("%s is not a regular file", name)
	}
	f, err := d.open(name)
	if err != nil {
		return nil, 0, unreadableFileError(name, err)
	}
	text, err = io.ReadAll(io.LimitReader(f, maxKeyBytes))
	return text, info.Size(), errors.Join(err, f.Close())
}

// isKey reports whether a file looks like a private key.
func (d *Directory) isKey(name string) bool {
	text, _, _ := d.readHead(name)
	return path.Ext(name) == ".key" || bytes.Contains(text, []byte(privateKeyMarker))
}

// addFile adds one of the files that n refers to. The key of a node or of the cluster's CA is never added: that is an
// error if n names the file itself, and otherwise a note.
func (d *Directory) addFile(n config.FileRef, name string) error {
	text, size, err := d.readHead(name)
	if err != nil {
		return err
	}
	if isIdentityKey := d.identityKeys.includes(filepath.Join(d.path, name), text); isIdentityKey && n.Kind == schema.File {
		return fmt.Errorf("%s is the key of a node or of the cluster's CA, which is never pushed; %s", name, localAdvice)
	} else if isIdentityKey {
		d.addNote("%s is left out, because it is the key of a node or of the cluster's CA.", name)
		return nil
	}
	existing := d.files[name]
	d.files[name] = File{
		Path: name, Size: size, Secret: existing.Secret || d.secretTables.isSecretFile(n, name, text), Overrides: existing.Overrides || n.NodeSpecific,
	}
	return nil
}

// Manifest reads the files and returns their manifest, with checksums under the given key.
func (d *Directory) Manifest(key []byte) (*Manifest, error) {
	m := &Manifest{Key: key, Layout: d.layout, Dirs: slices.Compact(slices.Sorted(slices.Values(d.dirs)))}
	for _, name := range slices.Sorted(maps.Keys(d.files)) {
		f, err := d.sumCompleteFile(m, d.files[name])
		if err != nil {
			return nil, err
		}
		m.Files = append(m.Files, f)
	}
	return m, m.validate()
}

// writerTimeout is how long a push waits for a program that is writing one of its files.
const writerTimeout = 3 * time.Second

// sumCompleteFile returns f with its checksum in m. It fails if another program is writing the file.
func (d *Directory) sumCompleteFile(m *Manifest, f File) (File, error) {
	if content, ok := d.edited[f.Path]; ok {
		var err error
		f.Sum, err = m.Sum(bytes.NewReader(content))
		return f, err
	}
	source := filepath.Join(d.path, d.sourcePath(f.Path))
	stamp, err := fileutil.AwaitComplete(source, writerTimeout)
	if err != nil {
		return f, fmt.Errorf("nothing was changed, because %w", err)
	}
	in, err := d.open(f.Path)
	if err != nil {
		return f, unreadableFileError(f.Path, err)
	}
	f.Size = stamp.Size
	f.Sum, err = m.Sum(in)
	if err := errors.Join(err, in.Close()); err != nil {
		return f, fmt.Errorf("cannot read %s: %w", f.Path, err)
	}
	if after, _ := fileutil.ReadStamp(source); after != stamp {
		return f, fmt.Errorf("nothing was changed, because %s %w", source, fileutil.ErrBeingWritten)
	}
	return f, nil
}

// Send passes a file to send, in the parts that FileSets.Write expects.
func (d *Directory) Send(f File, send func(offset int64, part []byte) error) error {
	in, err := d.open(f.Path)
	if err != nil {
		return unreadableFileError(f.Path, err)
	}
	if err := errors.Join(forEachPart(in, f.Size, send), in.Close()); err != nil {
		return fmt.Errorf("cannot send %s: %w", f.Path, err)
	}
	return nil
}
