package store

import "github.com/cockroachdb/pebble/v2"

// Usage is the store's resource usage. All values but Stalls and Full are in bytes.
type Usage struct {
	Log, State PebbleUsage
	// BulkBytes is the size of the bulk files.
	BulkBytes int64
	// Cache is the size of the cached blocks, excluding memtables.
	Cache int64
	// Stalls counts how often writes had to wait for flushes or compactions.
	Stalls int64
	// DiskFullCount counts the writes that found the disk full, which removes the ballast.
	DiskFullCount int64
	// Free and Total describe the data directory's file system. Both are 0 if unknown.
	Free, Total uint64
	// Reserve is the free space needed to keep recording outcomes and deletions while no mail is accepted. The
	// minimum free space must not be set below it.
	Reserve uint64
}

// PebbleUsage is the usage of one database, in bytes.
type PebbleUsage struct {
	// Disk is the size of its files.
	Disk uint64
	// Memtables is the memory allocated to memtables.
	Memtables uint64
	// WAL, Flushed and Compacted count the bytes written since the store was opened.
	WAL, Flushed, Compacted uint64
	// Debt estimates the pending compaction work.
	Debt uint64
}

// Bounds on the assumed output size of one compaction.
const (
	minCompaction = 64 << 20
	maxCompaction = 1 << 30
)

// Full reports whether a write has found the disk full and space has not been freed since.
func (s *Store) Full() bool { return s.ballast.IsMissing() }

// IsWaitingForSpace reports whether a write is blocked on a full disk.
func (s *Store) IsWaitingForSpace() bool { return s.ballast.IsWaiting() }

// Usage returns the store's resource usage. It is meant for metric scrapes, and is too slow to call per
// message.
func (s *Store) Usage() Usage {
	log := s.log.Metrics()
	state := s.state.Metrics()
	u := Usage{
		Log:           pebbleUsage(log),
		State:         pebbleUsage(state),
		BulkBytes:     s.db.Files.Size(),
		Cache:         log.BlockCache.Size,
		Stalls:        s.stalls.Load(),
		DiskFullCount: s.ballast.DiskFullCount(),
	}
	u.State.WAL = 0 // Pebble derives this value, but there is no WAL
	if disk, err := s.o.FS.GetDiskUsage(s.o.Dir); err == nil {
		u.Free = disk.AvailBytes
		u.Total = disk.TotalBytes
	}
	memtables := uint64(s.o.MemoryBytes)
	u.Reserve = u.Log.reserve(memtables) + u.State.reserve(memtables)
	return u
}

// pebbleUsage extracts one database's usage from its metrics.
func pebbleUsage(m *pebble.Metrics) PebbleUsage {
	u := PebbleUsage{
		Disk:      m.DiskSpaceUsage(),
		Memtables: m.MemTable.Size,
		WAL:       m.WAL.BytesWritten,
		Debt:      m.Compact.EstimatedDebt,
	}
	for _, formatVersion := range m.Levels {
		u.Flushed += formatVersion.TableBytesFlushed + formatVersion.BlobBytesFlushed
		// Pebble v2.1.7 counts the blobs of a flush as compacted too.
		u.Compacted += formatVersion.TableBytesCompacted +
			formatVersion.BlobBytesCompacted - min(formatVersion.BlobBytesFlushed, formatVersion.BlobBytesCompacted)
	}
	return u
}

// reserve returns the free space that the database needs to make progress: enough to flush memtables of the
// given total size, including the WAL, and for two compactions to write their output before their input is
// deleted.
func (u PebbleUsage) reserve(memtables uint64) uint64 {
	return memtables + 2*max(minCompaction, min(u.Debt, maxCompaction))
}
