package rejectlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"
)

// A file is named after the time of its first rejection in Unix microseconds. It is a sequence of blocks, each
// with the length of the compressed lines (4 bytes), their CRC-32 (4 bytes) and the S2-compressed lines.
const (
	blockHeaderBytes = 8
	// A new file is started when the current one reaches this size or age.
	maxFileBytes = 1 << 20
	maxFileAge   = time.Hour
	// maxBytes limits the total size of the files. The oldest are deleted first.
	maxBytes = 90_000_000
)

// fileSet is the set of a node's log files. It allows one writer and any number of readers.
type fileSet struct {
	dir     string
	maxSize int64
	// current is the file that is open for appending. A file from an earlier run is never reopened, because it
	// may end in a partial block.
	current *os.File

	mu   sync.Mutex // guards list
	list []logFile  // oldest first
}

// logFile describes a log file whose rejections start at first and end no later than last.
type logFile struct{ first, last, size int64 }

// path returns the path of the file whose first rejection has the given time.
func (f *fileSet) path(first int64) string { return filepath.Join(f.dir, fmt.Sprintf("%017d", first)) }

// load creates the directory if necessary and lists the log files in it.
func (f *fileSet) load() error {
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(f.dir)
	var list []logFile
	for _, e := range entries {
		// A file is named after the time of its first line, in Unix microseconds. Its modification time bounds that of
		// its last line.
		first, parseErr := strconv.ParseInt(e.Name(), 10, 64)
		if info, statErr := e.Info(); parseErr == nil && statErr == nil {
			list = append(list, logFile{first, max(first, info.ModTime().Add(time.Second).UnixMicro()), info.Size()})
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = list
	return err
}

// all returns a snapshot of the file list.
func (f *fileSet) all() []logFile {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.list)
}

// write appends lines as one block, without fsync, starting a new file if necessary. last is the time of the
// last line.
func (f *fileSet) write(lines []byte, last int64) error {
	list := f.all()
	// Close the current file if it has been pruned, is full or too old, or the clock has gone backward.
	if n := len(list); f.current != nil &&
		(n == 0 || list[n-1].size >= maxFileBytes || last < list[n-1].last || last-list[n-1].first > maxFileAge.Microseconds()) {
		f.close()
	}
	if f.current == nil {
		first := lineTime(lines)
		next, err := os.OpenFile(f.path(first), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return err
		}
		f.current = next
		list = append(list, logFile{first: first})
	}
	//lint:ignore SA1019 S2 is the stored format, which released versions must still read
	compressed := s2.Encode(nil, lines)
	// A block consists of the length and the CRC-32 of the compressed lines, followed by those lines.
	block := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(len(compressed))), crc32.ChecksumIEEE(compressed))
	n, err := f.current.Write(append(block, compressed...))
	if err != nil {
		f.close()
	}
	list[len(list)-1].size += int64(n)
	list[len(list)-1].last = last
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = list
	return err
}

// close closes the file that is open for appending, if any.
func (f *fileSet) close() {
	if f.current != nil {
		_ = f.current.Close() // the log promises no durability
		f.current = nil
	}
}

// prune deletes the files that end before the given time, and the oldest files while the total size exceeds
// the limit.
func (f *fileSet) prune(before int64) (err error) {
	list := f.all()
	total := totalSize(list)
	for len(list) > 0 && (total > f.maxSize || list[0].last < before) {
		if e := os.Remove(f.path(list[0].first)); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
		total = total - list[0].size
		list = list[1:]
	}
	if len(list) == 0 {
		f.close()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = list
	return err
}

// blocks returns a file's compressed blocks up to the first damaged one. A deleted file has none.
func (f *fileSet) blocks(logged logFile) (blocks [][]byte, err error) {
	b, err := os.ReadFile(f.path(logged.first))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for len(b) >= blockHeaderBytes {
		// The header holds the block's length and its CRC-32, in 4 bytes each.
		end := blockHeaderBytes + int64(binary.BigEndian.Uint32(b))
		if end == blockHeaderBytes || end > int64(len(b)) || crc32.ChecksumIEEE(b[blockHeaderBytes:end]) != binary.BigEndian.Uint32(b[4:]) {
			break
		}
		blocks = append(blocks, b[blockHeaderBytes:end])
		b = b[end:]
	}
	return blocks, err
}
