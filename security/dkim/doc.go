// Package dkim creates and verifies DKIM signatures (RFC 6376, with the algorithms of RFC 8301 and RFC 8463).
// It does no I/O: the caller supplies the header, the body hash, the time and any DNS records.
//
// One pass over the body (package canon) serves any number of signatures. RSA signing keys must have at least
// 1024 bits.
package dkim
