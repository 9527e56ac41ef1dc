// Package store persists a node's Raft logs and replicated states in two Pebble databases.
//
// One has a synced WAL and holds the logs and votes of all shards. The other has no WAL and holds their
// states, whose unflushed part is rebuilt from the logs. A Store is safe for concurrent use.
//
// # Invariants
//
//   - A write to a Log is durable when it returns without an error, except where its method says otherwise.
//   - A State's applied index, term and running digest are written in the same batch as the effects. A crash
//     therefore leaves a valid earlier state, and entries at or below its index are not applied again.
//   - A State is durable up to the index that it had applied when FlushState was called.
//   - A Mark is never ahead of the log, unless the log is damaged.
//   - After the first failed write, sync or read of its files, the Store is dead: it has called Options.OnFatal,
//     every later write fails with ErrFailed, and nothing more is acknowledged.
//   - A read returns what was written, or an error that names the file.
//
// # Detecting damage
//
// Table and blob blocks, WAL and MANIFEST records, snapshot metadata, marks and streams have checksums.
// Checksums cannot detect real or apparent truncation: Pebble treats the first invalid record in its MANIFEST
// or newest WAL as the end of the file. So filesystem.Check reads both before Pebble does, and high-water
// marks in separate files record how far they went: the newest entry and the number of term and vote writes
// for a log, and the length for a MANIFEST.
//
// A mark trails the sync that it records by at most 100 ms (raftlog.markWriteDelay) plus its own sync. Loss goes undetected
// only for data synced in the last 100 ms before a crash, and only if the end of the newest WAL or MANIFEST is
// also damaged. After a clean Close there is no such window. A mark whose newer slot is damaged falls back to
// the older one.
//
// Damage to a WAL, MANIFEST or mark is found at startup, which then fails. Damage to a table or blob file is
// found by a read or a compaction, which stops the node. The next start refuses only the affected shard (see
// Store.Damaged) until Drop makes way for a new replica; if the shard is unknown, it first reads all of them.
// The state is not rebuilt from the local log, even an intact one, because that log does not go back to the
// first entry.
//
// # Terms
//
//   - shard: one Raft group, with its own key prefix in both databases.
//   - label: a snapshot's metadata, including its index and term.
//   - marker: a metadata-only snapshot. Its data is the state itself, flushed up to the label.
//   - received snapshot: a snapshot from another member, with its data.
//   - lineage: an ID that distinguishes a state from one restored from a backup.
//   - mark: the high-water mark of a log, kept in a separate file.
//   - bulk file: a file of large values, shared by log entries and state rows.
//
// # Subpackages
//
// The store is built on these packages, from the disk up:
//
//   - filesystem: layers under Pebble that handle a full disk and detect damage that Pebble misses.
//   - mark: high-water mark files.
//   - rows: the state's key layout and the bulk files.
//   - raftlog: a shard's log and votes.
//   - stream: the serialized form of a state.
//   - snapshot: Raft's snapshot store.
//
// Its users also need transfer (resumable, chunked snapshot downloads), backup (the backup file format) and
// throttle (a bandwidth limit for both).
package store
