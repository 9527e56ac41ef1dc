// Package group runs one Raft group on a node, with guards against the defects of hashicorp/raft.
//
// A Group outlives its replica: Run opens a replica, serves it, and closes it when it must be reopened
// (PROTOCOL 6, 8, 29) or the node stops. The node is the active leader from the time a barrier of its term has
// been applied until the first sign that it has lost leadership. The lease is the period in which no later
// leader delivers mail; it is computed from the send times of acknowledged appends, and a new leader waits for
// it to end (exclusive.go). The methods of Group are safe for concurrent use.
//
// Package transport has some of the guards. The others are listed here, and each has a test that fails without
// it:
//
//   - A failed leader is replaced without a random timeout (election.go).
//   - A leader whose disk stalls offers leadership to another replica (stepdown.go, succession.go).
//   - A replica that has lost the end of its log does not vote (open.go).
//   - A replica that was rolled back or has diverged stops (guard.go, compare.go).
//   - Installing a snapshot over a longer log reopens the replica (open.go).
//   - A leadership transfer that never completes reopens the replica (leadership.go).
//   - No Raft future is abandoned (futures.go).
//
// The active leader changes the Raft configuration one replica at a time (configuration.go), and the lease
// learns of each change before Raft does. A replica may start empty on a joining node (Options.IsJoining). Large
// snapshots are fetched outside Raft (snapshotagent.go). An entry that panics when applied stops every replica
// until it is skipped (fsm.go, stop.go).
//
// The leader negotiates the heartbeat timeout with its followers (PROTOCOL 50), because responses take long over
// slow or congested links, and the followers must not elect another leader meanwhile. It derives the timeout from
// its quorum's latency (timeoutEstimator) and requests it from every follower (timeoutRequester). A follower stores
// its promise durably (timeoutPromise). Until a follower has agreed, the leader relies only on the minimum timeout.
// The leader shortens its own lease before it requests a shorter timeout.
package group
