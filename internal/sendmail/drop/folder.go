package drop

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/internal/sendmail/submit"
)

// Folder is where messages wait.
type Folder string

// Waiting is a message in a folder.
type Waiting struct {
	submit.Message
	// Owner is the account that has sent it.
	Owner uint32
	file  *os.File
}

// ErrNoMessage is returned for a file that is no message, and never becomes one.
var ErrNoMessage = errors.New("not a quorumta-client message file")

// first is a file's first line, in JSON. The content follows it.
type first struct {
	submit.Message
	Size int64 `json:"size"`
	// Owner is believed where the file is of who reads it: for what was sent in part, and
	// for reports.
	Owner *uint32 `json:"owner,omitempty"`
}

// longestFirst is the longest first line, in octets: that of some 100,000 recipients.
const longestFirst = 8 << 20

// fileName is that of a message.
var fileName = regexp.MustCompile(`^[a-z2-7]{26}$`)

// Put keeps a message. When it returns nil, a loss of power does not take it away.
func (f Folder) Put(m *submit.Message) error { return f.put(first{Message: *m}) }

func (f Folder) put(line first) error {
	line.Size = line.Content.Size()
	name := strings.ToLower(rand.Text())
	hidden := filepath.Join(string(f), "."+name)
	file, err := os.OpenFile(hidden, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot save the message: %w", err)
	}
	err = errors.Join(f.fill(file, &line), file.Sync())
	if err == nil {
		err = os.Rename(hidden, filepath.Join(string(f), name))
	}
	if err != nil {
		return fmt.Errorf("cannot save the message: %w", errors.Join(err, file.Close(), os.Remove(hidden)))
	}
	// Whoever hears of a failure sends again, so nothing of it may stay.
	if err := errors.Join(f.sync(file), file.Close()); err != nil {
		return fmt.Errorf("cannot save the message: %w", errors.Join(err, f.remove(name)))
	}
	return nil
}

// fill writes a message into its file, which the folder's owner may read.
func (f Folder) fill(file *os.File, line *first) error {
	if err := file.Chmod(f.mode(file)); err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	if err := json.NewEncoder(w).Encode(line); err != nil {
		return err
	}
	if _, err := io.Copy(w, io.NewSectionReader(line.Content, 0, line.Size)); err != nil {
		return err
	}
	return w.Flush()
}

// mode lets the folder's group read a file that has got it. Else all may who know its name,
// which nobody can guess or see but the folder's owner.
func (f Folder) mode(file *os.File) fs.FileMode {
	dir, err := os.Stat(string(f))
	if err != nil {
		return 0o644
	}
	own, err := file.Stat()
	if err != nil || own.Sys().(*syscall.Stat_t).Gid != dir.Sys().(*syscall.Stat_t).Gid {
		return 0o644
	}
	return 0o640
}

// sync makes a file's name durable. Who may not read the folder cannot sync it, but the whole
// file system.
func (f Folder) sync(file *os.File) error {
	dir, err := os.Open(string(f))
	if errors.Is(err, fs.ErrPermission) {
		return os.NewSyscallError("syncfs", unix.Syncfs(int(file.Fd())))
	}
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Names are those of the messages that wait.
func (f Folder) Names() ([]string, error) {
	all, err := f.list()
	return slices.DeleteFunc(all, func(name string) bool { return name[0] == '.' }), err
}

// list has the names of messages, and of files that are not whole yet.
func (f Folder) list() ([]string, error) {
	dir, err := os.Open(string(f))
	if err != nil {
		return nil, err
	}
	all, err := dir.Readdirnames(-1)
	all = slices.DeleteFunc(all, func(name string) bool { return !fileName.MatchString(strings.TrimPrefix(name, ".")) })
	return all, errors.Join(err, dir.Close())
}

// abandoned is the age of a file that nobody is writing any more.
const abandoned = 24 * time.Hour

// sweep removes files whose writers ended before they were whole: those have heard that their
// mail was not taken.
func (f Folder) sweep(now time.Time) error {
	all, err := f.list()
	for _, name := range all {
		info, gone := os.Lstat(filepath.Join(string(f), name))
		if name[0] == '.' && gone == nil && now.Sub(info.ModTime()) > abandoned {
			err = errors.Join(err, f.remove(name))
		}
	}
	return err
}

// Open reads a message, which has to be closed. The error is ErrNoMessage for what else lies
// there.
func (f Folder) Open(name string) (*Waiting, error) {
	// A pipe must not hold us up, nor a link lead elsewhere.
	file, err := os.OpenFile(filepath.Join(string(f), name), os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, syscall.ELOOP) || errors.Is(err, syscall.ENXIO) {
		return nil, ErrNoMessage
	}
	if err != nil {
		return nil, err
	}
	w, err := read(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return w, nil
}

func read(file *os.File) (*Waiting, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || !info.Mode().IsRegular() || stat.Nlink != 1 {
		return nil, ErrNoMessage
	}
	r := bufio.NewReader(io.LimitReader(file, longestFirst))
	text, err := r.ReadBytes('\n')
	if err != nil && err != io.EOF {
		return nil, err
	}
	var line first
	if json.Unmarshal(text, &line) != nil || int64(len(text))+line.Size != info.Size() || line.Size < 0 || len(line.To) == 0 {
		return nil, ErrNoMessage
	}
	w := &Waiting{Message: line.Message, Owner: stat.Uid, file: file}
	if line.Owner != nil && int(stat.Uid) == os.Geteuid() {
		w.Owner = *line.Owner
	}
	w.Content = io.NewSectionReader(file, int64(len(text)), line.Size)
	return w, nil
}

// owner is the account that has sent a message. That of a file that is no message is the file's.
func (f Folder) owner(name string) (uint32, error) {
	info, err := os.Lstat(filepath.Join(string(f), name))
	if err != nil {
		return 0, err
	}
	file := info.Sys().(*syscall.Stat_t).Uid
	if int(file) != os.Geteuid() {
		return file, nil
	}
	w, err := f.Open(name) // it may be what is left of somebody's message, or a report
	if err != nil {
		return file, nil
	}
	return w.Owner, w.Close()
}

// Close closes its file, which stays.
func (w *Waiting) Close() error { return w.file.Close() }

// remove takes a message away that is sent.
func (f Folder) remove(name string) error { return os.Remove(filepath.Join(string(f), name)) }

// setAside keeps a file that nothing can be done about, where nobody looks at it again.
func (f Folder) setAside(name string) error {
	return os.Rename(filepath.Join(string(f), name), filepath.Join(string(f), ".aside-"+name))
}
