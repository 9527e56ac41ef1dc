// Package clientlimit limits concurrent connections and requests per client, so that one client cannot lock
// out the others.
//
// A client is an IPv4 address, an IPv6 /64 network, or a local user connected through a Unix socket. For
// requests it can be any other key, such as an application name. Limit and Listener are safe for concurrent
// use.
package clientlimit
