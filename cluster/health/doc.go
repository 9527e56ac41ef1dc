// Package health monitors a cluster's members, disks and replicas, and assembles their status.
//
// A PeerMonitor requests a Report from each other member twice a second, with at most one request per member in
// flight.
//
// A DiskMonitor watches the latency and free space of the node's disk (PROTOCOL 30). While a write has been pending
// for more than a second, the node accepts mail only for shards led by other nodes. If the stall lasts, the node
// fails.
//
// A Comparer runs on a shard's leader and compares the digests of its replicas (PROTOCOL 23). A replica that differs
// from a majority is stopped. If no majority agrees, delivery is paused until one does.
//
// These three types are safe for concurrent use. NewNodeStatus, NewShardStatus and NewEncryptionStatus are pure
// functions of the cluster map, the members' reports and the local replicas.
package health
