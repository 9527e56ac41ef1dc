// Package rowcache is a shard's row cache. It saves store reads for rows that were just written, and for new IDs
// that cannot exist yet.
//
// Invariants between entries:
//
//   - A cached row equals the stored row as of the last applied entry.
//   - At or above the floor of a prefix, every existing key with that prefix is cached, so a miss means that
//     the key does not exist.
//   - If an entry does not directly follow the last one, the cache is cleared: a snapshot may have been
//     restored, or a batch abandoned.
//
// Rows are evicted in write order, one generation at a time. One goroutine applies entries; any goroutine may
// read.
package rowcache
