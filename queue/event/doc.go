// Package event defines the events in a shard's log, and their encoding. It is pure: it uses no clock,
// randomness, goroutines or I/O.
//
// An Entry, the unit that Raft replicates, is a list of groups. A Group concerns one message and is applied or
// rejected atomically. An Event is a fact that the leader has decided, named in the past tense; applying it
// depends only on the state.
package event
