package rollout

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"quorumta/internal/config/scope"
	"quorumta/node/keys/durable"
)

// mostText is the longest configuration that is unpacked, bytes.
const mostText = 32 << 20

// pack makes a text small enough for the cluster's log.
func pack(text []byte) ([]byte, error) {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := w.Write(text)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

func unpack(content []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, fmt.Errorf("cannot decompress the configuration: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(r, mostText))
	return text, errors.Join(err, r.Close())
}

// replace writes a file, or what a link leads to, whole or not at all. Its mode and owner are
// those of like.
func replace(like, path string, text []byte) error {
	info, err := os.Stat(like)
	if err != nil {
		return err
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	fresh := path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(fresh, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if s, ok := info.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 {
		err = errors.Join(err, f.Chown(int(s.Uid), int(s.Gid)))
	}
	if err = errors.Join(err, f.Chmod(info.Mode().Perm()), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	if err := os.Rename(fresh, path); err != nil {
		return err
	}
	return durable.Names(filepath.Dir(path))
}

// oneWord keeps a name from becoming more than a word of a comment.
func oneWord(name string) string {
	return strings.Map(func(c rune) rune {
		if c <= ' ' || c == 0x7f {
			return '_'
		}
		return c
	}, name)
}

// looked is what was seen of the file when it was read over last.
type looked struct {
	size   int64
	at     int64
	digest string
}

// unread reports whether the file says something else than what the node runs.
func (r *Rollout) unread() bool {
	info, err := os.Stat(r.o.File)
	if err != nil {
		return false // a reload tells of it
	}
	r.mu.Lock()
	seen, runs := r.file, r.runs
	r.mu.Unlock()
	if seen.digest == "" || seen.size != info.Size() || seen.at != info.ModTime().UnixNano() {
		_, shared, err := scope.Read(r.o.File)
		if err != nil {
			return true
		}
		seen = looked{info.Size(), info.ModTime().UnixNano(), shared.Digest}
		r.mu.Lock()
		r.file = seen
		r.mu.Unlock()
	}
	return seen.digest != runs
}
