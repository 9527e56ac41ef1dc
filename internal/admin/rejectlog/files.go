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

// A file is named after the time of its first refusal, in microseconds since 1970. It is a row of
// blocks: the length of the compressed lines (4 octets), their CRC-32 (4), and these (S2).
const (
	blockHead = 8
	// A file takes no more blocks once it is so large, or so old.
	fileBytes = 1 << 20
	fileAge   = time.Hour
	// mostBytes bounds all files together. The oldest go first.
	mostBytes = 90_000_000
)

// files are those of a node. One goroutine writes, any number read.
type files struct {
	dir  string
	most int64
	// writing is the newest file while it takes blocks. That of an earlier run takes none: it may end
	// in half of one.
	writing *os.File

	mu   sync.Mutex // guards list
	list []file     // the oldest first
}

// file has the refusals from first on, up to last at most.
type file struct{ first, last, size int64 }

func (f *files) path(first int64) string { return filepath.Join(f.dir, fmt.Sprintf("%017d", first)) }

// load finds the files.
func (f *files) load() error {
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(f.dir)
	var list []file
	for _, e := range entries {
		first, unnamed := strconv.ParseInt(e.Name(), 10, 64)
		if info, gone := e.Info(); unnamed == nil && gone == nil {
			list = append(list, file{first, max(first, info.ModTime().Add(time.Second).UnixMicro()), info.Size()})
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = list
	return err
}

// all are the files as they are now.
func (f *files) all() []file {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.list)
}

// write adds lines as a block, without a sync. last is the time of the last one.
func (f *files) write(lines []byte, last int64) error {
	list := f.all()
	if n := len(list); f.writing != nil && (n == 0 || list[n-1].size >= fileBytes || last < list[n-1].last || last-list[n-1].first > fileAge.Microseconds()) {
		f.close()
	}
	if f.writing == nil {
		first := timeOf(lines)
		next, err := os.OpenFile(f.path(first), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return err
		}
		f.writing, list = next, append(list, file{first: first})
	}
	packed := s2.Encode(nil, lines)
	block := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(len(packed))), crc32.ChecksumIEEE(packed))
	n, err := f.writing.Write(append(block, packed...))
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

func (f *files) close() {
	if f.writing != nil {
		_ = f.writing.Close() // nothing was promised
		f.writing = nil
	}
}

// prune deletes the files that have nothing after a time, and the oldest beyond the room.
func (f *files) prune(before int64) (err error) {
	list := f.all()
	total := sizeOf(list)
	for len(list) > 0 && (total > f.most || list[0].last < before) {
		if e := os.Remove(f.path(list[0].first)); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
		total, list = total-list[0].size, list[1:]
	}
	if len(list) == 0 {
		f.close()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = list
	return err
}

// blocks are the compressed blocks of a file, as far as they are whole; none of one that is gone.
func (f *files) blocks(one file) (blocks [][]byte, err error) {
	b, err := os.ReadFile(f.path(one.first))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for len(b) >= blockHead {
		end := blockHead + int64(binary.BigEndian.Uint32(b))
		if end == blockHead || end > int64(len(b)) || crc32.ChecksumIEEE(b[blockHead:end]) != binary.BigEndian.Uint32(b[4:]) {
			break
		}
		blocks, b = append(blocks, b[blockHead:end]), b[end:]
	}
	return blocks, err
}
