// Package backup reads and writes backup files, which hold a snapshot stream (package snapshot) for each shard
// of a cluster.
//
// The layout, with sizes in bytes, is:
//
//	header   magic 4 · version 2 · creation time, Unix ns 8 · length of cluster 2 ·
//	         cluster · CRC32C 4
//	kept     length 4 · CRC32C 4 · opaque cluster metadata · CRC32C 4; from version 2
//	keys     length 4 · CRC32C 4 · KeyList, and " retired:ID" for each former key · CRC32C 4; from version 4
//	attached length 8 · CRC32C 4 · opaque data; from version 3
//	section  'S' 1 · length of stream 8 · CRC32C 4 · stream
//	trailer  'E' 1 · number of sections 4 · SHA-256 of all preceding bytes 32
//
// The lowest version that can hold the content is written. Numbers are big-endian. Each checksum covers the bytes since
// the previous checksum or stream. The positions of magic and version never change. Nothing may follow the
// trailer.
//
// In version 4 the attachment is encrypted with the first of the keys, in chunks of 256 KiB. The streams and the
// metadata are stored as they are, since the cluster has already encrypted their content.
//
// A backup is restored completely or not at all: Verify reads it to the end first. Shards are copied in turn,
// each at its own applied index. That is safe because no message spans two shards. A Reader or Writer is not
// safe for concurrent use.
package backup
