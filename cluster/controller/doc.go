// Package controller changes the cluster map, and makes a node's replicas, Raft configurations and shard leaders
// follow it.
//
// A Controller makes the changes to the map that package control decides on. Only the active leader of the control
// group proposes changes, and other nodes forward their commands to it. A change that was decided on an outdated map
// is rejected and decided again, so a Controller needs no lock.
//
// A ReplicaSet runs the node's replicas. The Reconciler opens newly assigned replicas, and deletes those that have
// moved elsewhere once the shard's leader confirms that. It resumes a stopped replica if possible, rebuilds a
// damaged one, and reopens one whose shard has been sealed.
//
// RunReconfiguration moves a group's Raft configuration toward the replicas that the map assigns to it. It makes one
// change at a time, and never moves to a configuration without a live majority. The pure function NextConfigStep
// chooses the change.
//
// A Balancer transfers shard leadership: to the node that the map prefers, away from a draining, cordoned or unfit
// node, or on request. It chooses only healthy, up-to-date voters. After a planned transfer, leadership is not
// rebalanced for a minute. A shard has at most one transfer in progress.
//
// Controller, ReplicaSet and Balancer are safe for concurrent use; Reconciler is not.
package controller
