// Package encoded decodes encoded words (RFC 2047) and escaped parameters (RFC 2231) in headers. It is as
// lenient as mail clients, which accept much that the standards forbid. Decoding takes linear time for any
// input, and all functions are safe for concurrent use.
package encoded
