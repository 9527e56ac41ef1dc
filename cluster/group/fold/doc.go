// Package fold is the finite state machine (FSM) that hashicorp/raft drives: it applies a shard's committed
// entries to its state.
//
// The effects of a batch, the applied index and the running digest are stored atomically. An entry that panics
// stops the shard, not the node (PROTOCOL 22). A local snapshot holds only metadata, because the state itself
// is durable (PROTOCOL 2). Entries are applied by one goroutine, in log order.
package fold
