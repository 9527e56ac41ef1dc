package sim

import (
	"reflect"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// StallResolver resolves the stalls of virtual time that its disks cause. The zero value is ready, and it is safe for
// concurrent use.
type StallResolver struct {
	mu sync.Mutex
	// waiters holds a channel for each goroutine that is waiting for a disk. Closing it unblocks that disk.
	waiters map[chan struct{}]bool
}

// NewDisk returns an empty disk that InSubprocess can unblock.
func (s *StallResolver) NewDisk() *Disk { return s.newDisk(vfs.NewCrashableMem()) }

// block waits until timeout or done is ready, or the disk is unblocked. Either channel may be nil.
func (d *Disk) block(timeout <-chan time.Time, done <-chan struct{}) {
	d.mu.Lock()
	suspended := d.unblockedAt.Equal(time.Now())
	d.mu.Unlock()
	if suspended {
		return
	}
	unblocked := make(chan struct{})
	d.stalls.mu.Lock()
	if d.stalls.waiters == nil {
		d.stalls.waiters = map[chan struct{}]bool{}
	}
	d.stalls.waiters[unblocked] = true
	d.stalls.mu.Unlock()
	select {
	case <-timeout:
	case <-done:
	case <-unblocked:
		d.mu.Lock()
		d.unblockedAt = time.Now()
		d.mu.Unlock()
	}
	d.stalls.mu.Lock()
	defer d.stalls.mu.Unlock()
	delete(d.stalls.waiters, unblocked)
}

// unblockDisks suspends the faults of every disk that a goroutine is waiting for, until virtual time advances. It
// reports whether there was such a disk, and is called from outside the bubble.
func (s *StallResolver) unblockDisks() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := len(s.waiters) > 0
	for c := range s.waiters {
		closeFromOutside(c)
	}
	clear(s.waiters)
	return found
}

// channelLayout is the beginning of the runtime's representation of a channel. TestStallsAreResolvedOrFail fails if
// a Go release moves the last field.
type channelLayout struct {
	_      [3]uintptr
	_      [2]uint32
	_      [8]uintptr
	bubble uintptr
}

// closeFromOutside closes a channel of a stalled synctest bubble. Package synctest offers no way to wake a bubble
// in which nothing can run, so the channel is detached from it first.
func closeFromOutside(c chan struct{}) {
	(*channelLayout)(reflect.ValueOf(c).UnsafePointer()).bubble = 0
	close(c)
}
