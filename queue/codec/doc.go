// Package codec encodes and decodes structs in the protobuf wire format. A struct is described once, by a
// function that lists its fields in ascending order and serves for both directions.
//
// The encoding is canonical, and no other form is accepted: fields ascend, varints are minimal, zero values
// are omitted, and unknown fields are errors. Equal values therefore have equal bytes on every replica, and a
// new field requires a new format version.
//
// The package is pure: it uses no clock, randomness, goroutines or I/O. A Fields is not safe for concurrent
// use.
package codec
