// Package floor is the baseline for benchmarks: a minimal relay that appends each message to the logs of three
// processes, replies 250 when two have synced it, and forwards it.
//
// It has no Raft, queue, policy or history, so its cost is a lower bound for any relay with the same
// durability.
package floor
