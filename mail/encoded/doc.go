// Package encoded reads texts that headers have in ASCII: encoded words (RFC 2047) and
// parameters with escapes (RFC 2231). It reads what programs read with which people see their
// mail, and these take much that the standards forbid. Whatever a text is, reading it takes
// time in proportion to its length.
package encoded
