// Package state applies events to the state of a shard, answers queries about that state, and owns the shard's
// key space. It is pure: time is passed in, and it reads only the Reader that it is given. Callers provide any
// synchronization.
//
// An upload is content that is not yet part of a message. A message is open (queued) from its Accepted until
// all recipients have completed. It is then closed: its content is deleted unless retained, and its history is
// stored under the day on which it completed.
//
// Restoring a backup suspends a shard, and each suspension starts a new era. The restored messages wait.
// Messages accepted later, or resumed by an operator, are "free" in that era.
//
// Invariants after every entry:
//
//   - A message that is not held and has a pending recipient has exactly one row in the due index of the era
//     in which it is free, under its earliest due time. Other messages have none.
//   - An attempt has a row in the claims index exactly while one of its recipients is in flight.
//   - The counters equal the result of a full scan.
//   - Content belongs to an open message or an upload, or is retained.
//   - An undelivered message has content, a history and at least one owed bounce.
//   - A rejected group changes nothing, except that a resubmission marks the first message as acknowledged.
//
// A message's recipients are stored as rows. Large lists are split into chunks that are loaded on demand. MemoryRows
// holds a shard's rows in memory, for tests and for replaying events without a store.
package state
