// Package keys knows the applications that may use the API, by hashes of their keys in a file.
//
// A line has the name of an application and the hash of one of its keys; what follows is for
// people. An application may have several keys, so that a new one can take the place of an old
// one while both count:
//
//	shop  sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08  # lena, 2026-12-21
package keys

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/system/textfile"
)

const (
	// prefix begins every key, before 32 random bytes in base64url without padding.
	prefix = "qk1."
	size   = 32
	// hashed begins the hash of a key in a file.
	hashed = "sha256:"
	// every is how often the file is looked at, for keys that have come or gone.
	every = time.Second
)

// name is what an application can be called: it stands in logs, in the greeting to the relay, and
// in searches.
var name = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$`)

// ErrName: an application cannot be called so.
var ErrName = errors.New("an application name must be at most 63 characters long and contain only lowercase letters, digits, hyphens and dots")

// New draws a key for an application. line is to be added to the file.
func New(application, comment string) (key, line string, err error) {
	if !name.MatchString(application) {
		return "", "", ErrName
	}
	secret := make([]byte, size)
	_, _ = rand.Read(secret) // never fails (crypto/rand since Go 1.24)
	key = prefix + base64.RawURLEncoding.EncodeToString(secret)
	return key, application + "  " + hash(key) + "  # " + strings.Join(strings.Fields(comment), " "), nil
}

// hash is that of a key. Keys are random and long: nobody finds one by trying, so that a slow
// hash would only cost time.
func hash(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hashed + hex.EncodeToString(sum[:])
}

// Parse reads a file: which application has the key of a hash. A line with a mistake is left out,
// and the error tells of all of them.
func Parse(text []byte) (map[string]string, error) {
	all, n := map[string]string{}, 0
	var wrong []error
	for line := range strings.Lines(string(text)) {
		n++
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		sum, err := read(words)
		if other := all[sum]; err == nil && other != "" && other != words[0] {
			err = fmt.Errorf("%s has the same key as %s", words[0], other)
		}
		if err != nil {
			wrong = append(wrong, fmt.Errorf("line %d: %w", n, err))
			continue
		}
		all[sum] = words[0]
	}
	return all, errors.Join(wrong...)
}

// read reads the words of a line, and returns the hash of the key.
func read(words []string) (string, error) {
	if !name.MatchString(words[0]) {
		return "", ErrName
	}
	if len(words) < 2 {
		return "", fmt.Errorf("the key hash is missing; run 'quorumta api key %s' to generate a valid line", words[0])
	}
	sum := strings.ToLower(words[1])
	if raw, err := hex.DecodeString(strings.TrimPrefix(sum, hashed)); !strings.HasPrefix(sum, hashed) || err != nil || len(raw) != sha256.Size {
		return "", fmt.Errorf("invalid key hash; run 'quorumta api key %s' to generate a valid line", words[0])
	}
	return sum, nil
}

// File is a file of keys that is read again when it has changed. Its methods are safe for
// concurrent use.
type File struct {
	path string
	log  *slog.Logger

	mu     sync.Mutex // guards all below
	known  map[string]string
	looked time.Time
	state  string // of the file that was read
	told   string // the mistake that the log has
}

// Open reads a file. Lines with mistakes stand in the log, and all others count.
func Open(path string, log *slog.Logger) (*File, error) {
	f := &File{path: path, log: log}
	return f, f.read()
}

// read reads the file if it has changed. The error says that it cannot be read.
func (f *File) read() error {
	info, err := os.Stat(f.path)
	if err != nil {
		return fmt.Errorf("cannot read the API key file: %w", err)
	}
	state := fmt.Sprint(info.ModTime().UnixNano(), " ", info.Size())
	if state == f.state {
		return nil
	}
	text, err := textfile.Read(f.path)
	if err != nil {
		return fmt.Errorf("cannot read the API key file: %w", err)
	}
	f.state = state
	if f.known, err = Parse(text); err != nil {
		f.log.Error("ignoring invalid lines in the API key file; the other keys remain valid", "file", f.path, "error", err)
	}
	return nil
}

// Applications are all that have keys, by name.
func (f *File) Applications() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lookLocked()
	return slices.Compact(slices.Sorted(maps.Values(f.known)))
}

// Count is how many keys each application has.
func (f *File) Count() map[string]int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lookLocked()
	all := map[string]int{}
	for _, application := range f.known {
		all[application]++
	}
	return all
}

// Application is whose key it is; "" if it is nobody's. While the file cannot be read the keys
// count that were in it, and none when it is gone.
func (f *File) Application(key string) string {
	if !strings.HasPrefix(key, prefix) {
		return ""
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lookLocked()
	return f.known[hash(key)]
}

// lookLocked looks at the file from time to time.
func (f *File) lookLocked() {
	now := time.Now()
	if now.Sub(f.looked) < every {
		return
	}
	f.looked = now
	err := f.read()
	switch {
	case err == nil:
		f.told = ""
	case err.Error() == f.told: // a file that is replaced is there again by now
		if errors.Is(err, fs.ErrNotExist) && f.known != nil {
			f.log.Error("the API key file is gone; all API requests are rejected until it is restored", "file", f.path)
			f.known, f.state = nil, ""
		}
	default:
		f.told = err.Error()
		f.log.Error("cannot reload the API key file; the previous keys remain in effect", "error", err)
	}
}
