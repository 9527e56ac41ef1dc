// Package search finds queued and completed messages by their history.
//
// Package syntax parses the search syntax. Shard.Find scans one shard, newest first, using the index if it can.
// Package query combines the results of all shards. Searches are read-only and may run concurrently.
package search
