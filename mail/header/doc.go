// Package header parses and edits message headers. Unedited fields are preserved byte for byte,
// because signatures depend on it. Field values are parsed only on request: address lists and MIME parameters.
// The package has no mutable state.
package header
