// Package faults injects faults into a cluster of real processes under load, one at a time, in a random order
// that a seed reproduces.
//
// A testbed is the cluster with a network namespace and file system for each node, a resolver and a next hop.
// A round tests one fault: load starts, the fault is injected, held and reverted, and the queue drains. The
// acknowledged mail is then compared with the delivered mail and the cluster's in-doubt list, and the replicas
// with each other. Rounds share a testbed, so each fault meets the state left by earlier ones. If the cluster
// does not recover, the next round gets a new testbed.
//
// A fault that the machine cannot support is skipped, and the report gives the reason.
//
// The package also measures failover time, which is how soon other nodes deliver mail from the shards that the failed
// nodes led, and benchmarks clusters over a simulated WAN, which adds latency only between nodes.
package faults
