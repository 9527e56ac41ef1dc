// Package raftlog implements Raft's log store and stable store on a Pebble database shared by all shards, so that
// their appends share syncs. One goroutine at a time may append to a Log.
//
// A MarkFile, a small checksummed file outside the log, makes the loss of a log's tail detectable. It holds each
// shard's high-water mark: the term and index of the newest synced entry, and the number of synced term and vote
// writes. Marks are raised asynchronously and lowered synchronously, and their methods are safe for concurrent use.
package raftlog
