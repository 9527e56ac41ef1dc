// Package query runs read-only queries across all shards: lists, counts, single messages and history. Most go
// to each shard's leader. If none is reachable, a replica responds and the result is marked as stale. A Client
// is safe for concurrent use.
package query
