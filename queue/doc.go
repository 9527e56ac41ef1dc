// Package queue is the replicated mail queue. Package smtp submits messages to it, package delivery claims
// them and reports the outcomes, and operators query and modify them. Callers need not know which node leads a
// shard: the queue finds the leader.
//
// A message belongs to one shard. The shard's leader makes all decisions about it and writes them to the
// shard's Raft log as events, which every replica applies to its state. The type Leader represents the shard's
// active leader; other nodes forward their proposals to it. A message is "open" while it is queued, and
// "ended" or "closed" once it has completed.
//
// Invariants:
//   - A message has one ID, on one shard. It moves to another shard, under a new ID, only if it certainly
//     cannot be committed on the first one (PROTOCOL 19).
//   - Before the final dot is sent to the next hop, the claim is committed and current, the leader's lease is
//     valid, and this process has recorded that a dot may have been sent. It reports that to any new leader
//     that asks (PROTOCOL 25, 33).
//   - The process that learns the outcome of an attempt proposes it until it is committed, even if another
//     node leads the shard by then.
//   - This process does not send a message whose client received 451.
//
// The methods of Queue are safe for concurrent use.
package queue
