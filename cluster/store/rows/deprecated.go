package rows

import (
	"slices"
	"sync"
)

// Full returns the numbers of the sealed files whose values are all synced, in ascending order.
//
// Deprecated: The store reclaims its bulk files itself.
func (f *Files) Full() []uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	var sealed []uint64
	for number, each := range f.files {
		if each != f.newest && each.unsynced == 0 {
			sealed = append(sealed, number)
		}
	}
	slices.Sort(sealed)
	return sealed
}

// Collector finds unreferenced bulk files and removes them. It is safe for concurrent use.
//
// Deprecated: Use [Rows.Inline] and [Files.Remove]. The store reclaims its bulk files itself.
type Collector struct {
	*Rows

	mu      sync.Mutex     // guards pending
	pending []obsoleteFile // in ascending order
}

// obsoleteFile is a bulk file that has been unreferenced since the given reader epoch.
type obsoleteFile struct{ number, epoch uint64 }

// Newest returns the newest file that is known to be unreferenced, or 0 if there is none.
func (c *Collector) Newest() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newestLocked()
}

func (c *Collector) newestLocked() uint64 {
	if len(c.pending) == 0 {
		return 0
	}
	return c.pending[len(c.pending)-1].number
}

// Find moves the states' values out of the files in full that are older than needed, and marks those files as
// unreferenced. full is the result of [Files.Full], and needed is the oldest file that a log referred to
// afterward. Find returns immediately if another call on the collector is in progress.
func (c *Collector) Find(full []uint64, needed uint64, states map[uint16]State) error {
	if !c.mu.TryLock() {
		return nil
	}
	defer c.mu.Unlock()
	for _, number := range full {
		if number >= needed || number <= c.newestLocked() {
			continue
		}
		for shard, state := range states {
			if _, err := c.Inline(shard, state, number, true); err != nil {
				return err
			}
		}
		c.pending = append(c.pending, obsoleteFile{number, c.Readers.Epoch()})
	}
	return nil
}

// Remove removes the unreferenced files up to flushed, except those that a reader may still use. flushed is
// what Newest returned before the states were last flushed, so that no state refers to these files after a
// crash. syncLog must ensure the same for the logs, and is called before the first file is removed.
func (c *Collector) Remove(flushed uint64, syncLog func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.Readers.Epoch() // each call advances the epoch by at most one
	epoch := c.Readers.Epoch()
	removable := func() bool {
		return len(c.pending) > 0 && c.pending[0].number <= flushed && epoch >= c.pending[0].epoch+2
	}
	if !removable() {
		return nil
	}
	if err := syncLog(); err != nil {
		return err
	}
	for removable() {
		if err := c.Files.Remove(c.pending[0].number); err != nil {
			return err
		}
		c.pending = c.pending[1:]
	}
	return nil
}
