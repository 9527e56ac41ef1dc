package statedb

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
	// page is the alignment of addresses, offsets and lengths in a direct write.
	page = 4 << 10
	// maxStaged is the largest total that is copied into one buffer and written at once. Above it, each value
	// is written in place.
	maxStaged = 128 << 10
)

// openDirect reopens a file with O_DIRECT, or returns nil if that is not possible. Log data is rarely read
// back from disk, and caching it was a quarter of a replica's cost.
func openDirect(f vfs.File, path string) *os.File {
	if f.Fd() == vfs.InvalidFd {
		return nil // not a real file
	}
	d, err := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT, 0)
	if err != nil {
		return nil
	}
	return d
}

// layOut returns the offsets of values appended to a file of the given size, and the new size. Values are
// contiguous, except that direct writes in place give each its own pages.
func layOut(values [][]byte, size int64, direct bool) (at []int64, end int64) {
	at = make([]int64, len(values))
	pageAligned := direct && !fitsStagingBuffer(values)
	for i, v := range values {
		if pageAligned { // keep the same offset within a page as in memory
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

// fitsStagingBuffer reports whether values total at most maxStaged bytes.
func fitsStagingBuffer(values [][]byte) bool {
	total := 0
	for _, v := range values {
		total += len(v)
	}
	return total <= maxStaged
}

// pageUp rounds n up to a multiple of page.
func pageUp(n int64) int64 { return (n + page - 1) &^ (page - 1) }

// addressOf returns the memory address of b's first byte.
func addressOf(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }

// alignedPages allocates n page-aligned pages.
func alignedPages(n int) []byte {
	b := make([]byte, (n+1)*page)
	skip := (page - int(addressOf(b)%page)) % page
	return b[skip:][:n*page]
}

// writeDirect writes values at the offsets at with direct I/O. Small values are first copied into a buffer
// from stages.
func writeDirect(to *os.File, values [][]byte, at []int64, stages *sync.Pool) error {
	stage, ok := stages.Get().(*[]byte)
	if !ok {
		stage = new(alignedPages(maxStaged / page))
	}
	defer stages.Put(stage)
	if !fitsStagingBuffer(values) {
		for i, v := range values {
			if err := writeInPlace(to, v, at[i], *stage); err != nil {
				return err
			}
		}
		return nil
	}
	last := len(values) - 1
	end := at[last] + int64(len(values[last])) - at[0]
	all := (*stage)[:pageUp(end)]
	for i, v := range values {
		copy(all[at[i]-at[0]:], v)
	}
	clear(all[end:]) // keep data of an earlier write out of this file
	return writePages(to, at[0], all)
}

// writeInPlace writes a value with direct I/O, copying only its partial first and last pages to stage.
func writeInPlace(to *os.File, v []byte, at int64, stage []byte) error {
	if len(v) == 0 {
		return nil
	}
	ends := stage[:2*page]
	clear(ends) // keep data of an earlier write out of this file
	first := ends[:page]
	last := ends[page:]
	var parts [][]byte
	if before := int(at % page); before > 0 {
		n := copy(first[before:], v)
		parts = append(parts, first)
		v = v[n:]
		at -= int64(before)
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

// writePages writes page-aligned buffers at offset at with one pwritev call.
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
		return fmt.Errorf("cannot write to disk with direct I/O: %w", err)
	}
	return nil
}
