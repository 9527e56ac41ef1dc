package compile

import (
	"sync"
	"time"
)

// checkInterval is the minimum interval at which MayHaveChangedSince checks the table files.
const checkInterval = 100 * time.Millisecond

// tableChanges tracks changes to table files. It is safe for concurrent use.
type tableChanges struct {
	// rejected holds the names of tables whose changed file was rejected.
	rejected sync.Map

	mu        sync.Mutex // guards the rest
	checkedAt time.Time
	// outdatedAt is when a table was last found to be older than its file.
	outdatedAt time.Time
}

// markChanged records that a table was found to be outdated at now.
func (c *tableChanges) markChanged(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outdatedAt = now
}

// MayHaveChangedSince reports whether lookups made since the given time may have missed a change to a table file.
// Rejected files do not count, since the old table stays in effect.
func (d *TableCache) MayHaveChangedSince(since time.Time) bool {
	now := time.Now()
	c := &d.changes
	c.mu.Lock()
	due := now.Sub(c.checkedAt) >= checkInterval
	if due {
		c.checkedAt = now
	}
	c.mu.Unlock()
	if list := d.watched.Load(); due && list != nil {
		for _, w := range *list {
			if _, refused := c.rejected.Load(w.name); !refused && !w.table.IsCurrent() {
				c.markChanged(now)
				break
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.outdatedAt.After(since.Add(-pollInterval)) // the watcher may have reloaded it since
}
