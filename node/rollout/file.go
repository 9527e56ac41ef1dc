package rollout

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"

	"quorumta/config"
	"quorumta/internal/fileutil"
)

// maxTextBytes limits the size of a decompressed configuration.
const maxTextBytes = 32 << 20

// compress gzips a configuration for the cluster's log.
func compress(text []byte) ([]byte, error) {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := w.Write(text)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// decompress reverses compress, reading at most maxTextBytes.
func decompress(content []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, fmt.Errorf("cannot decompress the configuration: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(r, maxTextBytes))
	return text, errors.Join(err, r.Close())
}

// sanitizeWord replaces spaces and control characters, so that name is safe in a YAML comment.
func sanitizeWord(name string) string {
	return strings.Map(func(c rune) rune {
		if c <= ' ' || c == 0x7f {
			return '_'
		}
		return c
	}, name)
}

// fileStamp caches the digest of the configuration file until the file changes.
type fileStamp struct {
	stamp  fileutil.Stamp
	digest string
}

// fileDiffersFromRunning reports whether the file's shared part differs from the running configuration.
func (r *Manager) fileDiffersFromRunning() bool {
	stamp, err := fileutil.ReadStamp(r.o.File)
	if err != nil {
		return false // a reload reports this error
	}
	r.mu.Lock()
	cached := r.file
	runningDigest := r.running.Digest
	r.mu.Unlock()
	if cached.digest == "" || cached.stamp != stamp {
		_, shared, err := config.ReadParts(r.o.Memo, r.o.File)
		if err != nil {
			return true
		}
		cached = fileStamp{stamp, shared.Digest}
		r.mu.Lock()
		r.file = cached
		r.mu.Unlock()
	}
	return cached.digest != runningDigest
}
