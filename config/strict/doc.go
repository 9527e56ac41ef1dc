// Package strict decodes YAML into Go types and rejects unknown keys, duplicate keys and values of the wrong kind.
// It records each value's position for later validation. ReadTree reads a file and its includes into one YAML tree,
// and a ConfigError describes an error with its location.
//
// It works on yaml/v3 nodes, which carry positions, and takes scalars literally: "no" remains a string.
// goccy/go-yaml v1.19.2 is unsuitable because it parses the port in {hosts: [mail1.example:25]} as a mapping.
//
// A Decoder is not safe for concurrent use.
package strict
