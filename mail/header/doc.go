// Package header parses and edits message headers. Unedited fields are preserved byte for byte,
// because signatures depend on it. Field values are parsed only on request: address lists and MIME parameters.
// Encoded words (RFC 2047), escaped parameters (RFC 2231) and file names are read as leniently as mail clients read
// them, and decoding takes linear time for any input. The package has no mutable state.
package header
