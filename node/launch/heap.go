package launch

import (
	"runtime/debug"

	"golang.org/x/sys/unix"
)

// Heap requests huge pages for the first size bytes of the heap. Otherwise a growing heap takes a page fault
// every 4 KB, ten or more per message, which costs up to a quarter of the CPU time until it stops growing.
func Heap(size int) error {
	// Probe first: Go aborts if an allocation fails, as it can under strict overcommit.
	probe, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	if err := unix.Munmap(probe); err != nil {
		return err
	}
	buf := make([]byte, size) // never touched, so not yet backed by memory
	err = unix.Madvise(buf, unix.MADV_HUGEPAGE)
	debug.FreeOSMemory() // later allocations reuse this range
	return err
}
