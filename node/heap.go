package node

import (
	"runtime"
	"runtime/debug"

	"golang.org/x/sys/unix"
)

// heapChunkBytes is the size of the allocations that adviseHugeHeap makes. Go clears all of an allocation that begins in memory
// that was used before, so a single one could make the whole size resident, even above the container's limit.
const heapChunkBytes = 16 << 20

// adviseHugeHeap requests huge pages for the first sizeBytes of the heap. Otherwise a growing heap takes a page fault
// every 4 KB, ten or more per message, which costs up to a quarter of the CPU time until it stops growing.
func adviseHugeHeap(sizeBytes int) error {
	// Probe first: Go aborts if an allocation fails, as it can under strict overcommit.
	probe, err := unix.Mmap(-1, 0, sizeBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	if err := unix.Munmap(probe); err != nil {
		return err
	}
	err = adviseChunks(sizeBytes)
	debug.FreeOSMemory() // later allocations reuse this range
	return err
}

// adviseChunks allocates sizeBytes in chunks, and requests huge pages for them. They are garbage when it returns.
func adviseChunks(sizeBytes int) error {
	chunks := make([][]byte, 0, sizeBytes/heapChunkBytes+1)
	for remaining := sizeBytes; remaining > 0; remaining -= heapChunkBytes {
		chunk := make([]byte, min(remaining, heapChunkBytes)) // never touched, so not yet backed by memory
		if err := unix.Madvise(chunk, unix.MADV_HUGEPAGE); err != nil {
			return err
		}
		chunks = append(chunks, chunk)
	}
	runtime.KeepAlive(chunks) // or a chunk could reuse the memory of an earlier one
	return nil
}
