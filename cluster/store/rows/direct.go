package rows

import (
	"fmt"
	"io"
	"os"
	"sync"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

const (
	// page is what memory, places in files and lengths are multiples of in a direct write.
	page = 4 << 10
	// stagedMost is how many bytes are copied to be written at once. Of more each value is
	// written from where it lies.
	stagedMost = 128 << 10
)

// openDirect opens a file to write to it past the machine's page cache; nil where that
// cannot be. What a log appends is hardly read again from the disk, and the pages for it
// were a quarter of what a replica costs.
func openDirect(f vfs.File, path string) *os.File {
	if f.Fd() == vfs.InvalidFd {
		return nil // it is not on a disk
	}
	d, err := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT, 0)
	if err != nil {
		return nil
	}
	return d
}

// places are where values begin behind the first size bytes, and where the last one ends:
// one after the other, or in pages of their own for direct writes.
func places(values [][]byte, size int64, direct bool) (at []int64, end int64) {
	at = make([]int64, len(values))
	apart := direct && !staged(values)
	for i, v := range values {
		if apart { // as it lies in a page of memory, so it does in the file
			size = pageUp(size) + int64(addressOf(v)%page)
		}
		at[i] = size
		size += int64(len(v))
	}
	if direct {
		size = pageUp(size)
	}
	return at, size
}

func staged(values [][]byte) bool {
	total := 0
	for _, v := range values {
		total += len(v)
	}
	return total <= stagedMost
}

func pageUp(n int64) int64 { return (n + page - 1) &^ (page - 1) }

func addressOf(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }

// pages are n pages of memory.
func pages(n int) []byte {
	b := make([]byte, (n+1)*page)
	skip := (page - int(addressOf(b)%page)) % page
	return b[skip:][:n*page]
}

// writeDirect writes values at their places. stages has pages into which they are copied to be written
// at once.
func writeDirect(to *os.File, values [][]byte, at []int64, stages *sync.Pool) error {
	if !staged(values) {
		for i, v := range values {
			if err := writeInPlace(to, v, at[i]); err != nil {
				return err
			}
		}
		return nil
	}
	last := len(values) - 1
	end := at[last] + int64(len(values[last])) - at[0]
	stage, ok := stages.Get().(*[]byte)
	if !ok {
		stage = new(pages(stagedMost / page))
	}
	defer stages.Put(stage)
	all := (*stage)[:pageUp(end)]
	for i, v := range values {
		copy(all[at[i]-at[0]:], v)
	}
	clear(all[end:]) // nothing of an earlier write goes into this file
	return writePages(to, at[0], all)
}

// writeInPlace writes a value from where it lies, but for the pages that it has in part.
func writeInPlace(to *os.File, v []byte, at int64) error {
	if len(v) == 0 {
		return nil
	}
	ends := pages(2)
	first, last := ends[:page], ends[page:]
	var parts [][]byte
	if before := int(at % page); before > 0 {
		n := copy(first[before:], v)
		parts = append(parts, first)
		v, at = v[n:], at-int64(before)
	}
	whole := len(v) &^ (page - 1)
	if whole > 0 {
		parts = append(parts, v[:whole])
	}
	if whole < len(v) {
		copy(last, v[whole:])
		parts = append(parts, last)
	}
	return writePages(to, at, parts...)
}

func writePages(to *os.File, at int64, parts ...[]byte) error {
	total := 0
	for _, p := range parts {
		total += len(p)
	}
	if total == 0 {
		return nil
	}
	n, err := unix.Pwritev(int(to.Fd()), parts, at)
	if err == nil && n < total {
		err = io.ErrShortWrite
	}
	if err != nil {
		return fmt.Errorf("write past the page cache: %w", err)
	}
	return nil
}
