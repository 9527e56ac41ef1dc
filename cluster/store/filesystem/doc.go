// Package filesystem is what lies between the Pebbles of a node and its disk.
//
// Most of it are layers, each a vfs.FS around another, for what Pebble or the disk does
// not do by itself. From the disk upwards:
//
//   - Reserve has files for the storage when clients have used up all that may be open.
//   - Ballast.FS gives up a file that is kept for it when the disk is full, and tries again.
//   - TimeReads tells when a read hangs.
//   - ReportBlobs tells of a blob file that cannot be written before Pebble panics.
//   - ForgetBlobs keeps what is hardly read again out of the page cache (log only).
//   - WriteAhead makes the syncs of a write-ahead log cheaper (log only).
//   - Watch tells how long a MANIFEST is, and refuses blob files that are damaged.
//
// And Check, which reads a Pebble's files before it is opened: Pebble reads its MANIFEST
// and WALs until something does not make sense, and what lies behind that counts as never
// written. That is right for the tail that a crash has torn, and wrong for everything else:
// a flipped byte in the MANIFEST makes a store that forgets tables, a cut WAL one that
// forgets votes.
package filesystem
