// Package throughput measures each node's resource usage per message (CPU time, bytes written, syncs, traffic
// between nodes, allocations) and when idle, and the CPU time of each feature through each interface.
package throughput
