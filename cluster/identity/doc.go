// Package identity stores a node's own metadata in its data directory: who the node is, which replicas it has,
// and the last cluster map that it saw.
//
// The file "id" holds the identity and the stage of each replica, which distinguishes a lost replica from one
// that never existed. A stage is durable before the action that it permits. The file "map" holds the cluster
// map. Both files are checksummed and replaced atomically. An Identity is safe for concurrent use.
package identity
