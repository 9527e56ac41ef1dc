// Package delegation lets another replica of a shard, the helper, route, sign and send a message that the shard's
// leader cannot deliver. It describes the failures that depend on the node (failure.go), remembers them per cause
// (causes.go), and implements the RPC between the two nodes (protocol.go, session.go). Package worker runs both
// sides and combines the results of several nodes.
//
// Invariants (PROTOCOL 14 to 16, 33):
//
//   - The leader makes every claim, runs the fencing check and records the outcome. A helper never delegates.
//   - A helper sends the final dot only within PermitTTL of asking for the leader's permission.
//   - If the leader loses contact, it records an attempt that had that permission as in doubt.
//   - The only event that a helper commits itself is Delivered, which is valid at any time.
package delegation
