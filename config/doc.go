// Package config loads and validates a node's YAML configuration.
//
// An unknown key is an error with its file, line, column and a suggestion. All errors are reported together.
// Every expression is compiled during loading, so a configuration that loads can run.
//
// A File has no lock. It may be shared between goroutines as long as none of them modifies it.
package config
