// Package scale measures how a relay copes with size: unusually large workloads, deep queues, searches, floods of
// rejections, and configuration previews.
//
// Each large workload runs on a new node, and is measured by its duration, the node's peak memory, and the delay of
// single messages sent meanwhile. A deep queue is measured by the throughput of new mail, and the time to recover
// after being killed.
package scale
