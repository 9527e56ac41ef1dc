// Package scale measures unusually large workloads, each on a new node: their duration, the node's peak
// memory, and the delay of single messages sent meanwhile.
package scale
