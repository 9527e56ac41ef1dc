// Package leader implements the leader of a shard. A Leader is the shard's active leader: one node's
// leadership in one term. Only it may decide what happens to the shard's mail.
//
// It writes proposals to the shard's log (commit.go), claims recipients for delivery and makes the fencing
// check before the final dot (claim.go), and reads content (content.go). It resolves orphaned claims, mainly
// those of earlier leaders (settle.go), and deletes unfinished uploads and expired history (sweep.go). Its
// methods are safe for concurrent use unless documented otherwise.
package leader
