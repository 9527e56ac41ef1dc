package submit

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
)

// DropDir is the path of a drop directory.
type DropDir string

// MessageFile is an open message file in a drop directory.
type MessageFile struct {
	Message
	// Owner is the UID of the account that submitted the message.
	Owner uint32
	file  *os.File
}

// ErrNotMessageFile is returned for a file that is not a valid message file. The condition is permanent.
var ErrNotMessageFile = errors.New("the file is not a message saved by quorumta-client")

// fileHeader is the JSON first line of a message file. The content follows it.
type fileHeader struct {
	Message
	Size int64 `json:"size"`
	// Owner is trusted only if the reading process owns the file. It is set for partly submitted messages and
	// for bounces.
	Owner *uint32 `json:"owner,omitempty"`
}

// maxFileHeaderBytes is the maximum length of the first line in octets, enough for about 100,000 recipients.
const maxFileHeaderBytes = 8 << 20

// messageFilePattern matches the name of a message file or a saved call.
var messageFilePattern = regexp.MustCompile(`^[a-z2-7]{26}(\.call)?$`)

// Put stores a message. If it returns nil, the message survives a power loss.
func (d DropDir) Put(m *Message) error { return d.writeMessage(fileHeader{Message: *m}) }

// writeMessage durably stores a message under a new random name.
func (d DropDir) writeMessage(line fileHeader) error {
	line.Size = line.Content.Size()
	name := strings.ToLower(rand.Text())
	tempName := filepath.Join(string(d), "."+name)
	file, err := os.OpenFile(tempName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot save the message: %w", err)
	}
	err = errors.Join(d.writeContent(file, &line), file.Sync())
	if err == nil {
		err = os.Rename(tempName, filepath.Join(string(d), name))
	}
	if err != nil {
		return fmt.Errorf("cannot save the message: %w", errors.Join(err, file.Close(), os.Remove(tempName)))
	}
	// The caller retries after a failure, so the file must not remain.
	if err := errors.Join(d.syncDirEntry(file), file.Close()); err != nil {
		return fmt.Errorf("cannot save the message: %w", errors.Join(err, d.remove(name)))
	}
	return nil
}

// writeContent makes file readable for the directory's owner and writes the first line and the content to it.
func (d DropDir) writeContent(file *os.File, line *fileHeader) error {
	if err := file.Chmod(d.fileMode(file)); err != nil {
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

// fileMode returns 0640 if the file has the directory's group, and otherwise 0644. A world-readable file is
// still private, because only the directory's owner can learn its random name.
func (d DropDir) fileMode(file *os.File) fs.FileMode {
	dir, err := os.Stat(string(d))
	if err != nil {
		return 0o644
	}
	fileInfo, err := file.Stat()
	if err != nil || fileInfo.Sys().(*syscall.Stat_t).Gid != dir.Sys().(*syscall.Stat_t).Gid {
		return 0o644
	}
	return 0o640
}

// syncDirEntry makes a file's directory entry durable. An account that cannot read the directory syncs the whole
// file system instead.
func (d DropDir) syncDirEntry(file *os.File) error {
	dir, err := os.Open(string(d))
	if errors.Is(err, fs.ErrPermission) {
		return os.NewSyscallError("syncfs", unix.Syncfs(int(file.Fd())))
	}
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Names returns the names of the complete message files.
func (d DropDir) Names() ([]string, error) {
	all, err := d.listFiles()
	return slices.DeleteFunc(all, func(name string) bool { return name[0] == '.' }), err
}

// listFiles returns the names of all message files, including incomplete ones.
func (d DropDir) listFiles() ([]string, error) {
	dir, err := os.Open(string(d))
	if err != nil {
		return nil, err
	}
	all, err := dir.Readdirnames(-1)
	all = slices.DeleteFunc(all, func(name string) bool { return !messageFilePattern.MatchString(strings.TrimPrefix(name, ".")) })
	return all, errors.Join(err, dir.Close())
}

// abandonedAge is the age at which an incomplete file is assumed to have no writer.
const abandonedAge = 24 * time.Hour

// removeAbandoned removes old incomplete files. Their senders were never told that the mail had been accepted.
func (d DropDir) removeAbandoned(now time.Time) error {
	all, err := d.listFiles()
	for _, name := range all {
		info, statErr := os.Lstat(filepath.Join(string(d), name))
		if name[0] == '.' && statErr == nil && now.Sub(info.ModTime()) > abandonedAge {
			err = errors.Join(err, d.remove(name))
		}
	}
	return err
}

// Open opens a message file or a saved call, which the caller must close. It returns ErrNotMessageFile for any other kind
// of file.
func (d DropDir) Open(name string, readCall CallReader) (*MessageFile, error) {
	// Do not block on a FIFO or follow a symbolic link.
	file, err := os.OpenFile(filepath.Join(string(d), name), os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, syscall.ELOOP) || errors.Is(err, syscall.ENXIO) {
		return nil, ErrNotMessageFile
	}
	if err != nil {
		return nil, err
	}
	w, err := readMessageFile(file, readCall)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return w, nil
}

// readMessageFile validates an open message file and parses its first line.
func readMessageFile(file *os.File, readCall CallReader) (*MessageFile, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	// The owner is not answerable for a file that another account can write, or has linked here.
	if !ok || !info.Mode().IsRegular() || stat.Nlink != 1 || info.Mode().Perm()&0o022 != 0 {
		return nil, ErrNotMessageFile
	}
	if strings.HasSuffix(info.Name(), callSuffix) {
		call, err := parseCall(file, info, stat.Uid)
		if err != nil {
			return nil, err
		}
		m, err := readCall(call)
		if err != nil {
			return nil, err
		}
		return &MessageFile{Message: *m, Owner: stat.Uid, file: file}, nil
	}
	r := bufio.NewReader(io.LimitReader(file, maxFileHeaderBytes))
	text, err := r.ReadBytes('\n')
	if err != nil && err != io.EOF {
		return nil, err
	}
	var header fileHeader
	if json.Unmarshal(text, &header) != nil || int64(len(text))+header.Size != info.Size() || header.Size < 0 || len(header.To) == 0 {
		return nil, ErrNotMessageFile
	}
	message := &MessageFile{Message: header.Message, Owner: stat.Uid, file: file}
	// Trust the recorded owner only in a file that belongs to this process's user.
	if header.Owner != nil && int(stat.Uid) == os.Geteuid() {
		message.Owner = *header.Owner
	}
	message.Content = io.NewSectionReader(file, int64(len(text)), header.Size)
	return message, nil
}

// ownerUID returns the UID of the account that submitted a message. For an invalid file it returns the file's
// owner.
func (d DropDir) ownerUID(name string) (uint32, error) {
	info, err := os.Lstat(filepath.Join(string(d), name))
	if err != nil {
		return 0, err
	}
	fileUID := info.Sys().(*syscall.Stat_t).Uid
	if int(fileUID) != os.Geteuid() || strings.HasSuffix(name, callSuffix) {
		return fileUID, nil
	}
	message, err := d.Open(name, nil) // may be a bounce, or the remainder of another account's message
	if err != nil {
		return fileUID, nil
	}
	return message.Owner, message.Close()
}

// Close closes the message file without removing it.
func (m *MessageFile) Close() error {
	m.CloseContent()
	return m.file.Close()
}

// openToAll gives the directory the mode of a drop directory, if this process owns it and it still has the mode that mkdir
// gives. No other account could save mail in it otherwise.
func (d DropDir) openToAll() error {
	info, err := os.Stat(string(d))
	if err != nil || info.Mode().Perm() != 0o755 || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return nil // the forwarder reports a directory that it cannot read
	}
	return os.Chmod(string(d), fs.ModeSticky|0o733)
}

// remove deletes a message file.
func (d DropDir) remove(name string) error { return os.Remove(filepath.Join(string(d), name)) }

// setAside renames a file that cannot be processed, so that it is kept but ignored from now on.
func (d DropDir) setAside(name string) error {
	return os.Rename(filepath.Join(string(d), name), filepath.Join(string(d), ".aside-"+name))
}
