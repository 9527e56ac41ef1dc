// Package filesystem provides the file system layers between a node's Pebble databases and its disk.
//
// Each layer is a vfs.FS that wraps another. From the disk up:
//
//   - ReserveDescriptors keeps spare file descriptors for when clients have used up the rest.
//   - Ballast.FS deletes a reserved file when the disk is full, and retries.
//   - TimeReads detects hung reads.
//   - ReportBlobErrors reports a failed blob file write, and keeps Pebble from panicking.
//   - EvictBlobs evicts rarely read files from the page cache (log only).
//   - TimeSyncs measures WAL syncs (log only).
//   - ZeroFillWALs makes WAL syncs cheaper (log only).
//   - WALs deletes obsolete WALs instead of recycling them (log only).
//   - WatchManifests reports a MANIFEST's length and refuses to open damaged blob files.
//
// Check verifies a database before it is opened. Pebble reads its MANIFEST and WALs up to the first invalid
// record and treats the rest as never written. That is right only for a tail torn by a crash: a flipped byte
// in the MANIFEST would lose tables, and a truncated WAL would lose votes.
package filesystem
