// Package config defines, loads and validates a node's YAML configuration.
//
// An unknown key is an error with its file, line, column and a suggestion. All errors are reported together. Every
// expression is compiled during loading, so a configuration that loads can run.
//
// A configuration has a node-specific part and a part that all nodes share (Part). The parts are encoded and hashed
// in a form that all versions understand. EditSection changes one top-level section of a file, and leaves the text
// of the others as the administrator wrote it.
//
// A File has no lock. It may be shared between goroutines as long as none of them modifies it.
package config
