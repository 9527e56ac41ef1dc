// Package throughput runs the same workload on QuorumTA and on other relays, and measures throughput, end-of-data
// latency and resource usage.
//
// A workload sends messages of one size over a number of sessions for a fixed time, and ends when the next hop has all
// acknowledged mail. Besides plain relaying, there are two setups. The submission setup has TLS and authentication for
// every session, and 200 rules with ten tables for every recipient. The full-policy setup adds SPF, DKIM, DMARC, a
// milter, DKIM signing and TLS to the next hop. QuorumTA and Postfix use the same files and services in both.
//
// The baseline is a minimal relay that appends each message to the logs of three processes, replies 250 when two have
// synced it, and forwards it. It has no Raft, queue, policy or history, so its cost is a lower bound for any relay
// with the same durability.
//
// The package also measures each node's resource usage per message (CPU time, bytes written, syncs, traffic between
// nodes, allocations) and when idle, and the CPU time of each feature through each interface.
package throughput
