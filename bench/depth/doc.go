// Package depth measures relays with large queues: the throughput of new mail at each queue size, and the time
// to recover after being killed with a full queue.
package depth
