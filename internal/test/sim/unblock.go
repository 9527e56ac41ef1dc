package sim

import (
	"reflect"
	"sync"
	"time"
)

// diskWaiters holds a channel for each goroutine that is waiting for a disk. Closing it unblocks that disk.
var diskWaiters = struct {
	mu  sync.Mutex
	all map[chan struct{}]bool
}{all: map[chan struct{}]bool{}}

// block waits until timeout or done is ready, or the disk is unblocked. Either channel may be nil.
func (d *Disk) block(timeout <-chan time.Time, done <-chan struct{}) {
	d.mu.Lock()
	suspended := d.unblockedAt.Equal(time.Now())
	d.mu.Unlock()
	if suspended {
		return
	}
	unblocked := make(chan struct{})
	diskWaiters.mu.Lock()
	diskWaiters.all[unblocked] = true
	diskWaiters.mu.Unlock()
	select {
	case <-timeout:
	case <-done:
	case <-unblocked:
		d.mu.Lock()
		d.unblockedAt = time.Now()
		d.mu.Unlock()
	}
	diskWaiters.mu.Lock()
	defer diskWaiters.mu.Unlock()
	delete(diskWaiters.all, unblocked)
}

// unblockDisks suspends the faults of every disk that a goroutine is waiting for, until virtual time advances. It
// reports whether there was such a disk, and is called from outside the bubble.
func unblockDisks() bool {
	diskWaiters.mu.Lock()
	defer diskWaiters.mu.Unlock()
	found := len(diskWaiters.all) > 0
	for c := range diskWaiters.all {
		closeFromOutside(c)
	}
	clear(diskWaiters.all)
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
