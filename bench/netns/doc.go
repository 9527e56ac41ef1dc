// Package netns simulates hosts on one machine as network namespaces on a bridge, and injects network faults
// between them.
//
// Each host has one interface, eth0, with one address. The calling process is on the bridge and acts as the
// gateway. Packets are dropped or delayed at the receiver, so a path can be cut in one direction and the
// sender gets no error.
//
// The package requires root, iproute2, and iptables with the NFQUEUE target. All names include the process ID,
// so several labs can coexist.
package netns
