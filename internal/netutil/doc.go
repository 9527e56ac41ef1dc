// Package netutil interprets next hops, host lists and TCP service names, and identifies the peer of a Unix socket.
//
// The key of a next hop is "HOSTS TRANSPORT TLS", or "accept TRANSPORT" for a transport without hosts. The key of a
// destination begins with that of its next hop, and continues with settings such as the login and the source
// address.
//
// A host list, such as the hosts to which credentials belong, is written like a router's hosts, and may also contain
// wildcards. The service names of mail are built in, so that they mean the same on every node, whatever its
// /etc/services says.
package netutil
