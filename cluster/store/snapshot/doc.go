// Package snapshot serializes, stores and transfers snapshots of a shard's state.
//
// A Store is Raft's snapshot store for one shard: a directory of metadata files and the data of snapshots received
// from other members. Only the newest snapshot is kept.
//
// A snapshot is copied between members in resumable chunks (PROTOCOL 5). The sender pins a view (Pins) and computes
// a Manifest of its stream. The receiver fetches the chunks at its own pace (Download), and after an interruption
// only the missing ones. The sender makes no copy on disk: it regenerates each chunk on request from the chunk's
// first key.
//
// A stream is the serialized state, in snapshots and backups. It consists of a header, frames of key-value pairs in
// ascending key order, and a trailer. Sizes are in bytes:
//
//	header   magic 4 · version 2 · shard 2 · applied 8 · term 8 · chain 32 ·
//	         lineage 16 · length of cluster 2 · cluster · CRC32C 4
//	frame    length 4 · pairs · CRC32C 4
//	pair     uvarint length of key · key · uvarint length of value · value
//	trailer  0 4 · number of pairs 8 · SHA-256 of the pairs 32 · CRC32C 4
//
// Numbers are big-endian. Each checksum covers the bytes since the previous one. The SHA-256 is computed by Digest.
// The positions of magic and version never change.
//
// Store and Index are safe for concurrent use; the readers and writers of streams are not.
package snapshot
