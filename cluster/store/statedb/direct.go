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
	// pageSize is the alignment of addresses, offsets and lengths in a direct write.
	pageSize = 4 << 10
	// maxStagedBytes is the largest total that is copied into one buffer and written at once. Above it, each value
	// is written in place.
	maxStagedBytes = 128 << 10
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

// layOutValues returns the offsets of values appended to a file of the given size, and the new size. Values are
// contiguous, except that direct writes in place give each its own pages.
func layOutValues(values [][]byte, size int64, direct bool) (offsets []int64, end int64) {
	offsets = make([]int64, len(values))
	pageAligned := direct && !fitsStagingBuffer(values)
	for i, v := range values {
		if pageAligned { // keep the same offset within a page as in memory
			size = roundUpToPage(size) + int64(addressOf(v)%pageSize)
		}
		offsets[i] = size
		size += int64(len(v))
	}
	if direct {
		size = roundUpToPage(size)
	}
	return offsets, size
}

// fitsStagingBuffer reports whether values total at most maxStagedBytes bytes.
func fitsStagingBuffer(values [][]byte) bool {
	total := 0
	for _, v := range values {
		total += len(v)
	}
	return total <= maxStagedBytes
}

// roundUpToPage rounds n up to a multiple of page.
func roundUpToPage(n int64) int64 { return (n + pageSize - 1) &^ (pageSize - 1) }

// addressOf returns the memory address of b's first byte.
func addressOf(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }

// alignedPages allocates n page-aligned pages.
func alignedPages(n int) []byte {
	b := make([]byte, (n+1)*pageSize)
	skip := (pageSize - int(addressOf(b)%pageSize)) % pageSize
	return b[skip:][:n*pageSize]
}

// writeDirect writes values at the offsets at with direct I/O. Small values are first copied into a buffer
// from stagingBuffers.
func writeDirect(to *os.File, values [][]byte, offsets []int64, stagingBuffers *sync.Pool) error {
	stagingBuffer, ok := stagingBuffers.Get().(*[]byte)
	if !ok {
		stagingBuffer = new(alignedPages(maxStagedBytes / pageSize))
	}
	defer stagingBuffers.Put(stagingBuffer)
	if !fitsStagingBuffer(values) {
		for i, v := range values {
			if err := writeInPlace(to, v, offsets[i], *stagingBuffer); err != nil {
				return err
			}
		}
		return nil
	}
	last := len(values) - 1
	end := offsets[last] + int64(len(values[last])) - offsets[0]
	all := (*stagingBuffer)[:roundUpToPage(end)]
	for i, v := range values {
		copy(all[offsets[i]-offsets[0]:], v)
	}
	clear(all[end:]) // keep data of an earlier write out of this file
	return writePages(to, offsets[0], all)
}

// writeInPlace writes a value with direct I/O, copying only its partial first and last pages to stagingBuffer.
func writeInPlace(to *os.File, v []byte, offset int64, stagingBuffer []byte) error {
	if len(v) == 0 {
		return nil
	}
	ends := stagingBuffer[:2*pageSize]
	clear(ends) // keep data of an earlier write out of this file
	first := ends[:pageSize]
	last := ends[pageSize:]
	var parts [][]byte
	if before := int(offset % pageSize); before > 0 {
		n := copy(first[before:], v)
		parts = append(parts, first)
		v = v[n:]
		offset -= int64(before)
	}
	whole := len(v) &^ (pageSize - 1)
	if whole > 0 {
		parts = append(parts, v[:whole])
	}
	if whole < len(v) {
		copy(last, v[whole:])
		parts = append(parts, last)
	}
	return writePages(to, offset, parts...)
}

// writePages writes page-aligned buffers at offset at with one pwritev call.
func writePages(to *os.File, offset int64, parts ...[]byte) error {
	total := 0
	for _, p := range parts {
		total += len(p)
	}
	if total == 0 {
		return nil
	}
	n, err := unix.Pwritev(int(to.Fd()), parts, offset)
	if err == nil && n < total {
		err = io.ErrShortWrite
	}
	if err != nil {
		return fmt.Errorf("cannot write to disk with direct I/O: %w", err)
	}
	return nil
}
