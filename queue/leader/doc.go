// Package leader implements the leader of a shard. A Leader is the shard's active leader: one node's
// leadership in one term. Only it may decide what happens to the shard's mail.
//
// It writes proposals to the shard's log (commit.go), claims recipients for delivery and makes the fencing
// check before the final dot (claim.go), and reads content (content.go). It resolves orphaned claims, mainly
// those of earlier leaders (orphans.go), and deletes unfinished uploads and expired history (sweep.go). Its
// methods are safe for concurrent use unless documented otherwise.
//
// An AttemptTable tracks whether this process may have sent the final dot in each delivery attempt that it has
// claimed. The log records only claims and outcomes, so a new leader asks the process before it reassigns the
// recipients (PROTOCOL 33). Once the process has responded that no dot was sent, it never sends one.
package leader
