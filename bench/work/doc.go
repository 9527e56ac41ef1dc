// Package work runs the same workload on every subject and measures throughput, end-of-data latency and
// resource usage.
//
// A workload, called a cell, sends messages of one size over a number of sessions for a fixed time, and ends
// when the next hop has all acknowledged mail.
package work
