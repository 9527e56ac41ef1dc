// Package control defines the cluster map: the members, the shards, and which members replicate each shard.
//
// The control group (Raft group 0) applies Changes to the map, and only its leader decides them. The package
// is pure. Map.Apply applies a change, and the functions that return events make decisions from a map and the
// caller's observations. A change names the map version on which it was decided, and is rejected as a whole if
// the map has changed since. Maps are never modified in place, so goroutines can share them.
//
// Invariants:
//
//   - Shard IDs are never reused.
//   - From one map to the next, a shard gains at most one replica and loses at most one, relative to the
//     voters that its leader has reported.
//   - A shard is deleted only after its leader has reported it empty while it was sealed.
package control
