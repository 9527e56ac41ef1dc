// Package transport carries Raft's messages between the replicas of a shard and maintains the leader lease
// (PROTOCOL 25). It wraps hashicorp/raft's network transport and guards against defects of the library.
//
// Appends, which are nearly all the traffic, use our own framing on separate connections. One goroutine passes
// all incoming requests to Raft in order; the methods of Transport and Lease are safe for concurrent use. The
// guards are:
//
//   - Heartbeats go through Raft's main loop (hashicorp/raft#695).
//   - Appends are pipelined over slow links (PROTOCOL 51), are limited in bytes, and commit nothing beyond
//     their last entry.
//   - Votes are withheld after a restart.
//   - Replicas with different histories exchange no entries, snapshots or votes (Guard).
//   - A leader with a slow disk stops sending (hashicorp/raft#503).
//   - A draining node lets others campaign first.
//   - A node that is offered leadership campaigns at once (Campaign), and only in the term for which that is
//     safe.
package transport
