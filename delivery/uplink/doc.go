// Package uplink detects full network paths from the kernel's TCP statistics.
//
// A connection is congested while its content waits in a router's queue or is being dropped there. Several such
// connections to one destination mean that its Path is full, and to several destinations that the node's Link is.
// Further connections would then only take throughput from the others. Connections that wait for a server, or for its
// receive window, never count. Nodes that share a line see the same delay and loss, so they need no coordination.
//
// Loss without queuing delay may be random. Further connections are then tried, and kept if they raise throughput.
//
// A full path still delivers some packets, whereas a black hole delivers none. A connection that retransmits in vain
// therefore probes its path with frequent retransmissions, and is aborted unless the congestion that it or its own
// destination has shown could account for the loss of them all.
package uplink
