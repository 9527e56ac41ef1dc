// Package tlsutil checks certificate dates, follows changes to the system's CA certificates, and handles algorithms
// that Go's FIPS 140-3 mode does not approve.
//
// With GODEBUG=fips140=on, the default of a FIPS build, such algorithms work, and configuration checks warn about
// them. With fips140=only, the standard library panics on many of them, so callers must refuse them first.
package tlsutil
