// Package goroutine contains panics and reduces the cost of short-lived goroutines.
//
// A panic is confined to the message or request that caused it. Otherwise one bad message could crash a node, and
// then each node that takes over its work.
//
// Pool and GrowStack spare short tasks the repeated growth of a new stack. A Pool does not limit the number of
// concurrent tasks.
package goroutine
