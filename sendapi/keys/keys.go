// Package keys authenticates API applications against a file of key hashes.
//
// Each line has an application's name, the hash of one of its keys, and an optional comment. An application
// may have several keys, so that they can be rotated without downtime:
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
	"strings"
	"sync"
	"time"

	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
	"quorumta/mail"
)

const (
	// keyPrefix starts every key, and is followed by 32 random bytes in unpadded base64url.
	keyPrefix = "qk1."
	keyBytes  = 32
	// hashPrefix starts a key's hash in the file.
	hashPrefix = "sha256:"
	idDigits   = 8
	// reloadInterval is how often the file is checked for changes.
	reloadInterval = time.Second
)

// ErrInvalidName means that an application name is invalid.
var ErrInvalidName = errors.New("an application name must be at most 63 characters long and contain only lowercase letters, digits, hyphens and dots")

// Generate generates a key for an application, and the line to add to the key file.
func Generate(application, comment string) (key, line string, err error) {
	if !mail.ValidApplicationName(application) {
		return "", "", ErrInvalidName
	}
	secret := make([]byte, keyBytes)
	_, _ = rand.Read(secret) // never fails (crypto/rand since Go 1.24)
	key = keyPrefix + base64.RawURLEncoding.EncodeToString(secret)
	return key, application + "  " + hashKey(key) + "  # " + strings.Join(strings.Fields(comment), " "), nil
}

// hashKey returns a key's hash as it appears in the file. Keys are long and random, so a slow password hash would
// add no security.
func hashKey(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hashPrefix + hex.EncodeToString(sum[:])
}

// ID returns the first digits of a key's hash, which identify its line in the file.
func ID(hash string) string { return hash[len(hashPrefix):][:idDigits] }

// Parse parses a key file into a map from key hash to application. Invalid lines are skipped, and all of them
// are reported in the error.
func Parse(text []byte) (map[string]string, error) {
	all := map[string]string{}
	n := 0
	var errs []error
	for line := range strings.Lines(string(text)) {
		n++
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		sum, err := parseLine(fields)
		if other := all[sum]; err == nil && other != "" && other != fields[0] {
			err = fmt.Errorf("application %s has the same key as application %s", fields[0], other)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w", n, err))
			continue
		}
		all[sum] = fields[0]
	}
	return all, errors.Join(errs...)
}

// parseLine validates the words of a line and returns the key hash.
func parseLine(fields []string) (string, error) {
	if !mail.ValidApplicationName(fields[0]) {
		return "", ErrInvalidName
	}
	if len(fields) < 2 {
		return "", fmt.Errorf("the key hash is missing; run 'quorumta api key %s' to generate a valid line", fields[0])
	}
	sum := strings.ToLower(fields[1])
	if raw, err := hex.DecodeString(strings.TrimPrefix(sum, hashPrefix)); !strings.HasPrefix(sum, hashPrefix) || err != nil || len(raw) != sha256.Size {
		return "", fmt.Errorf("invalid key hash; run 'quorumta api key %s' to generate a valid line", fields[0])
	}
	return sum, nil
}

// File is a key file that is reloaded when it changes. Its methods are safe for concurrent use.
type File struct {
	// OnUse, if set, receives the ID of each valid key that is presented. Set it before the first request.
	OnUse func(id string)
	log   *slog.Logger

	mu           sync.Mutex // guards all below
	path         string
	applications map[string]string
	checkedAt    time.Time
	stamp        fileutil.Stamp // of the loaded file
	lastError    string         // the last error that was logged
}

// Open loads a key file. Invalid lines are logged and skipped. The path "" stands for a file without keys.
func Open(path string, log *slog.Logger) (*File, error) {
	f := &File{path: path, log: log}
	return f, f.reload()
}

// SetPath makes the keys come from another file, starting with the next request.
func (f *File) SetPath(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.path = path
	f.checkedAt = time.Time{}
}

// reload reads the file if it has changed and is complete. It fails only if the file is unreadable.
func (f *File) reload() error {
	if f.path == "" {
		f.applications = nil
		f.stamp = fileutil.Stamp{}
		return nil
	}
	stamp, err := fileutil.ReadStamp(f.path)
	if err != nil {
		return fmt.Errorf("cannot read the API key file: %w", err)
	}
	if stamp == f.stamp || fileutil.IsBeingWritten(f.path) {
		return nil
	}
	text, err := textfile.Read(f.path)
	if err != nil {
		return fmt.Errorf("cannot read the API key file: %w", err)
	}
	f.stamp = stamp
	f.applications, err = Parse(text)
	if err != nil {
		f.log.Error("ignoring invalid lines in the API key file; the other keys remain valid", "file", f.path, "error", err)
	}
	return nil
}

// Count returns the number of keys of each application.
func (f *File) Count() map[string]int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refreshLocked()
	all := map[string]int{}
	for _, application := range f.applications {
		all[application]++
	}
	return all
}

// Application returns the application that owns key, or "". While the file is unreadable the previous keys
// remain valid, but if it is deleted, none are.
func (f *File) Application(key string) string {
	if !strings.HasPrefix(key, keyPrefix) {
		return ""
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refreshLocked()
	hash := hashKey(key)
	application := f.applications[hash]
	if application != "" && f.OnUse != nil {
		f.OnUse(ID(hash))
	}
	return application
}

// refreshLocked reloads the file at most once per reloadInterval, and logs failures.
func (f *File) refreshLocked() {
	now := time.Now()
	if now.Sub(f.checkedAt) < reloadInterval {
		return
	}
	f.checkedAt = now
	err := f.reload()
	switch {
	case err == nil:
		f.lastError = ""
	case err.Error() == f.lastError: // a file that was being replaced would be back by now
		if errors.Is(err, fs.ErrNotExist) && f.applications != nil {
			f.log.Error("the API key file is gone; all API requests are rejected until it is restored", "file", f.path)
			f.applications = nil
			f.stamp = fileutil.Stamp{}
		}
	default:
		f.lastError = err.Error()
		f.log.Error("cannot reload the API key file; the previous keys remain in effect", "error", err)
	}
}
