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

// Folder is a directory in which a path is a key, and the file's first line the text. The text of
// a directory in it is its name, as Exim's dsearch has it.
type Folder struct {
	path string
	root *os.Root
}

// longestLine is how much of a file is read, in bytes.
const longestLine = 64 << 10

// OpenFolder opens a directory. The error is a Fault.
func OpenFolder(path string) (*Folder, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, (&File{path: path}).cannot(err)
	}
	return &Folder{path, root}, nil
}

// Close ends it.
func (f *Folder) Close() error { return f.root.Close() }

// Lookup implements Table. What leads out of the directory is no key of it, and neither is
// a name that begins with a dot, as those that a mounted volume keeps for itself.
func (f *Folder) Lookup(q Question) (a Answer, found bool, err error) {
	given := strings.TrimSpace(q.Key)
	for _, name := range []string{given, string(fold(nil, []byte(given)))} {
		if !inFolder(name) {
			continue
		}
		text, err := f.first(name)
		if absent(err) {
			continue
		}
		if err != nil {
			return a, false, (&File{path: filepath.Join(f.path, name)}).cannot(err)
		}
		a.Text = text
		if q.Explain {
			a.Key, a.File, a.Line = name, filepath.Join(f.path, name), 1
		}
		return a, true, nil
	}
	return a, false, nil
}

func inFolder(name string) bool {
	return fs.ValidPath(name) && !strings.HasPrefix(name, ".") && !strings.Contains(name, "/.") && strings.IndexByte(name, 0) < 0
}

// absent reports whether an error says that there is no such file, or can be none.
func absent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoFile) || errors.Is(err, syscall.ENOTDIR) ||
		errors.Is(err, syscall.ENAMETOOLONG) || errors.Is(err, syscall.EINVAL)
}

var errNoFile = errors.New("not a regular file")

// first is the first line of a file, or the name of a directory.
func (f *Folder) first(name string) (string, error) {
	file, err := f.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe would hang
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
	text, err := bufio.NewReaderSize(io.LimitReader(file, longestLine), 512).ReadBytes('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	return strings.TrimSpace(string(textfile.Decode(text))), nil
}

// Look implements Table: the directory is read when it is asked.
func (f *Folder) Look() error { return nil }

// Fresh implements Table: it is the directory that the path leads to, which another may
// have taken the place of.
func (f *Folder) Fresh() bool {
	here, err := f.root.Stat(".")
	there, gone := os.Stat(f.path)
	return err == nil && gone == nil && os.SameFile(here, there)
}

// Waits implements Table.
func (f *Folder) Waits() bool { return true }
