// Package uplink detects full network paths from the kernel's TCP statistics.
//
// A connection is congested while its content waits in a router's queue or is being dropped there. Several such
// connections to one destination mean that its Path is full, and to several destinations that the node's Link is.
// Further connections would then only take throughput from the others. Connections that wait for a server, or for its
// receive window, never count. Nodes that share a line see the same delay and loss, so they need no coordination.
//
// A full path still delivers some packets, whereas a black hole delivers none. A connection that retransmits in vain
// is therefore aborted, unless other connections show that its packets are lost to congestion.
package uplink
