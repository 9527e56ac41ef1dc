// Package cluster runs a node's Raft groups on top of Pebble. It knows nothing about mail.
//
// A Node has one replica of each shard that the cluster map assigns to it. A replica feeds committed entries
// to a Machine, whose effects are stored in the same batch as the applied index. Only a shard's leader
// proposes. Propose returns when a majority has the entry on stable storage and this node has applied it.
//
// The cluster map (package control) is replicated by the control group. Mail never waits for that group: a
// node works with the last map that it has. It opens and deletes replicas to match the map
// (controller.Reconciler), and each shard's leader changes its Raft configuration to match it (reconciler.go).
//
// The methods of Node are safe for concurrent use unless documented otherwise.
//
// Terms:
//
//   - shard: one Raft group
//   - active leader: a leader that has applied all entries of earlier terms
//   - lease: the period in which no other node can become the leader
//   - member: a node name together with an incarnation
//   - cluster map: the members, and which of them replicate each shard
package cluster
