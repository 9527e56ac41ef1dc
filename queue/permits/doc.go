// Package permits divides cluster-wide limits among the nodes as leases (PROTOCOL 35): the number of
// connections that each node may open to a destination, and its share of the destination's rates.
//
// The key of a limit hashes to an owner shard, whose leader divides the limit. Each node polls the leaders a
// few times per second for all keys that it uses. A grant lasts four seconds (leaseDuration) and is renewed
// long before it expires, so no message waits for an RPC.
//
// Nodes report what mail they have waiting (Demand), and the leader divides the limit by priority and among
// applications (division.go). Connections that cannot be divided evenly rotate. A node with only a few messages of
// an application or sender gets the next turn, and one with only a backlog gets fewer, longer turns.
//
// Invariant: the grants that a leader has made and that may still be in use never exceed the limit. When a
// grant shrinks, the leader counts the old amount until the node acknowledges the change or the lease expires.
// A new leader asks all members for their grants. If one does not respond, the leader only renews existing
// grants until all earlier leases have expired. Nodes ignore responses from former leaders.
//
// A node that cannot reach a leader keeps its grant until it expires, waits as long again, and then uses the
// limit divided by the number of members, and at least one connection if it has no quorum. A limit can therefore be
// exceeded, by a bounded amount, only while a node has no quorum, or cannot reach a leader that others can.
//
// Node and Permit are safe for concurrent use.
package permits
