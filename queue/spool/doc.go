// Package spool buffers an upload in memory, overflowing to local disk, so that it can be resent to another
// shard. Nothing is synced or survives the process.
package spool
