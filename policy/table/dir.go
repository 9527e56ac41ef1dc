package table

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"quorumta/internal/fileutil"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

// Dir is a table backed by a directory. A key is a relative path, and its value is the file's first line.
// The value for a subdirectory is its name, as with Exim's dsearch.
type Dir struct {
	path string
	root *os.Root
}

// maxLineBytes limits how much of a file is read.
const maxLineBytes = 64 << 10

// OpenDir opens a directory as a table. The error is a LineError.
func OpenDir(path string) (*Dir, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, (&File{path: path}).readError(err)
	}
	return &Dir{path, root}, nil
}

// Close closes the directory.
func (d *Dir) Close() error { return d.root.Close() }

// Lookup implements Table. A key never matches if it leads out of the directory or has a component that starts
// with a dot, like the internal files of a mounted volume.
func (d *Dir) Lookup(q Query) (a Result, found bool, err error) {
	key := strings.TrimSpace(q.Key)
	for _, name := range []string{key, string(normalizeKey(nil, []byte(key)))} {
		if !isSafeName(name) {
			continue
		}
		text, err := d.firstLine(name)
		if isAbsent(err) {
			continue
		}
		if err != nil {
			return a, false, (&File{path: filepath.Join(d.path, name)}).readError(err)
		}
		if q.skips(text) {
			continue
		}
		a.Text = text
		if q.Explain {
			a.Key = name
			a.File = filepath.Join(d.path, name)
			a.Line = 1
		}
		return a, true, nil
	}
	return a, false, nil
}

// isSafeName reports whether name is a relative path without hidden components or NUL bytes.
func isSafeName(name string) bool {
	return fs.ValidPath(name) && !strings.HasPrefix(name, ".") && !strings.Contains(name, "/.") && strings.IndexByte(name, 0) < 0
}

// isAbsent reports whether err means that the file does not or cannot exist.
func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNotRegularFile) || errors.Is(err, syscall.ENOTDIR) ||
		errors.Is(err, syscall.ENAMETOOLONG) || errors.Is(err, syscall.EINVAL)
}

var errNotRegularFile = errors.New("not a regular file")

// firstLine returns the first line of a file, or the name of a directory.
func (d *Dir) firstLine(name string) (string, error) {
	file, err := d.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a FIFO would block
	if err != nil {
		return "", err
	}
	defer file.Close()
	info, err := file.Stat()
	if err == nil && info.IsDir() {
		return filepath.Base(name), nil
	}
	if err != nil || !info.Mode().IsRegular() {
		return "", errors.Join(errNotRegularFile, err)
	}
	text, err := bufio.NewReaderSize(io.LimitReader(file, maxLineBytes), 512).ReadBytes('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	if err != nil && fileutil.IsBeingWritten(filepath.Join(d.path, name)) { // the line may be incomplete
		return "", memo.ErrChanging
	}
	return strings.TrimSpace(string(textfile.Decode(text))), nil
}

// Poll implements Table. It does nothing, because each lookup reads the directory.
func (d *Dir) Poll() error { return nil }

// IsCurrent implements Table. It reports whether the path still refers to the open directory.
func (d *Dir) IsCurrent() bool {
	opened, err := d.root.Stat(".")
	current, statErr := os.Stat(d.path)
	return err == nil && statErr == nil && os.SameFile(opened, current)
}

// MayBlock implements Table.
func (d *Dir) MayBlock() bool { return true }
