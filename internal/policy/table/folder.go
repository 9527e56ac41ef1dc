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

	"quorumta/internal/system/textfile"
)

// Folder is a table backed by a directory. A key is a relative path, and its value is the file's first line.
// The value for a subdirectory is its name, as with Exim's dsearch.
type Folder struct {
	path string
	root *os.Root
}

// maxLineBytes limits how much of a file is read.
const maxLineBytes = 64 << 10

// OpenFolder opens a directory as a table. The error is a Fault.
func OpenFolder(path string) (*Folder, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, (&File{path: path}).readError(err)
	}
	return &Folder{path, root}, nil
}

// Close closes the directory.
func (f *Folder) Close() error { return f.root.Close() }

// Lookup implements Table. A key never matches if it leads out of the directory or has a component that starts
// with a dot, like the internal files of a mounted volume.
func (f *Folder) Lookup(q Question) (a Answer, found bool, err error) {
	given := strings.TrimSpace(q.Key)
	for _, name := range []string{given, string(normalizeKey(nil, []byte(given)))} {
		if !isSafeName(name) {
			continue
		}
		text, err := f.firstLine(name)
		if isAbsent(err) {
			continue
		}
		if err != nil {
			return a, false, (&File{path: filepath.Join(f.path, name)}).readError(err)
		}
		a.Text = text
		if q.Explain {
			a.Key, a.File, a.Line = name, filepath.Join(f.path, name), 1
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
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoFile) || errors.Is(err, syscall.ENOTDIR) ||
		errors.Is(err, syscall.ENAMETOOLONG) || errors.Is(err, syscall.EINVAL)
}

var errNoFile = errors.New("not a regular file")

// firstLine returns the first line of a file, or the name of a directory.
func (f *Folder) firstLine(name string) (string, error) {
	file, err := f.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a FIFO would block
	if err != nil {
		return "", err
	}
	defer file.Close()
	info, err := file.Stat()
	if err == nil && info.IsDir() {
		return filepath.Base(name), nil
	}
	if err != nil || !info.Mode().IsRegular() {
		return "", errors.Join(errNoFile, err)
	}
	text, err := bufio.NewReaderSize(io.LimitReader(file, maxLineBytes), 512).ReadBytes('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	return strings.TrimSpace(string(textfile.Decode(text))), nil
}

// Look implements Table. It does nothing, because each lookup reads the directory.
func (f *Folder) Look() error { return nil }

// Fresh implements Table. It reports whether the path still refers to the open directory.
func (f *Folder) Fresh() bool {
	here, err := f.root.Stat(".")
	there, gone := os.Stat(f.path)
	return err == nil && gone == nil && os.SameFile(here, there)
}

// Waits implements Table.
func (f *Folder) Waits() bool { return true }
