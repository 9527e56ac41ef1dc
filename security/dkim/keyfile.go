package dkim

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"

	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// KeyFileCache caches the parsed contents of key files. It is safe for concurrent use.
type KeyFileCache[T any] struct {
	parse   func(text []byte) (T, error)
	now     func() time.Time
	onError func(path string, err error)

	mu    sync.RWMutex // guards files
	files map[string]*keyFile[T]
}

// keyFile is the cache entry for one path.
type keyFile[T any] struct {
	value     T
	stamp     fileutil.Stamp
	checkedAt time.Time
}

// errInsecureKeyFile means that other users can access the file.
var errInsecureKeyFile = errors.New("the file is accessible to other users; run chmod 600 on it")

const (
	// keyFileCheckInterval is how often a file in use is checked for changes.
	keyFileCheckInterval = time.Second
	// maxKeyFileBytes is the number of bytes read from a file at most.
	maxKeyFileBytes = 64 << 10
)

// NewKeyFileCache returns a KeyFileCache that decodes files with parse and uses the clock now. reportError is called when a loaded file
// becomes unusable; its previous value then stays in use.
func NewKeyFileCache[T any](parse func([]byte) (T, error), now func() time.Time, reportError func(path string, err error)) *KeyFileCache[T] {
	return &KeyFileCache[T]{parse: parse, now: now, onError: reportError, files: map[string]*keyFile[T]{}}
}

// Get returns the parsed contents of the file, at most keyFileCheckInterval out of date. It fails if the file has been
// removed or has never loaded successfully. The error may wrap fs.ErrNotExist or errInsecureKeyFile.
func (s *KeyFileCache[T]) Get(path string) (T, error) {
	now := s.now()
	s.mu.RLock()
	f := s.files[path]
	if f != nil && now.Sub(f.checkedAt) < keyFileCheckInterval {
		defer s.mu.RUnlock()
		return f.value, nil
	}
	s.mu.RUnlock()
	return s.refresh(path, now)
}

// refresh loads the file if it is new or has changed, updates the cache and returns the current value.
func (s *KeyFileCache[T]) refresh(path string, now time.Time) (T, error) {
	value, stamp, err := s.readIfChanged(path, s.cachedStamp(path))
	s.mu.Lock()
	f := s.files[path]
	switch {
	case err == nil && stamp == (fileutil.Stamp{}) && f != nil: // unchanged
		f.checkedAt = now
		value = f.value
	case err == nil:
		s.files[path] = &keyFile[T]{value, stamp, now}
	case f == nil: // no cached value to evict or fall back on
	case errors.Is(err, fs.ErrNotExist):
		delete(s.files, path) // the file was removed
	default:
		f.checkedAt = now
		value = f.value
		s.mu.Unlock()
		s.onError(path, err)
		return value, nil
	}
	s.mu.Unlock()
	return value, err
}

// cachedStamp returns the stamp of the cached file, or the zero stamp.
func (s *KeyFileCache[T]) cachedStamp(path string) fileutil.Stamp {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if f := s.files[path]; f != nil {
		return f.stamp
	}
	return fileutil.Stamp{}
}

// readIfChanged checks the file's type and permissions and parses it. If its stamp equals cachedStamp, it returns the
// zero stamp without reading.
func (s *KeyFileCache[T]) readIfChanged(path string, cachedStamp fileutil.Stamp) (value T, stamp fileutil.Stamp, err error) {
	f, err := os.Open(path)
	if err != nil {
		return value, stamp, fmt.Errorf("cannot read the key: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return value, stamp, fmt.Errorf("cannot read the key: %w", err)
	case !info.Mode().IsRegular():
		return value, stamp, fmt.Errorf("cannot read the key: %s is not a regular file", path)
	case textfile.IsExposed(info):
		return value, stamp, fmt.Errorf("cannot use the key %s (mode %o): %w", path, info.Mode().Perm(), errInsecureKeyFile)
	}
	stamp = fileutil.StampOf(info)
	if stamp == cachedStamp {
		return value, fileutil.Stamp{}, nil
	}
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFileBytes))
	if err != nil {
		return value, stamp, fmt.Errorf("cannot read the key: %w", err)
	}
	value, err = s.parse(textfile.Decode(text))
	if err != nil {
		return value, stamp, fmt.Errorf("cannot read the key %s: %w", path, err)
	}
	return value, stamp, nil
}
