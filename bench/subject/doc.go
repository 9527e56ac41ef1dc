// Package subject defines the target of a benchmark: a relay that can be started, measured, killed and
// restarted.
//
// Benchmarks use this interface to give the same workload to a QuorumTA cluster, the baseline relay and other
// MTAs.
package subject
