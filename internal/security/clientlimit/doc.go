// Package clientlimit bounds what each client of a port has at a time, so that none keeps others out.
//
// A client is an IPv4 address, an IPv6 network of 64 bits, or an account of this machine that comes by a
// Unix socket. For requests it may be any other name, as that of an application.
package clientlimit
