//go:build !linux

package main

import _ "embed"

// This pattern matches no file, so the go command prints it and stops before it compiles anything.
// Otherwise the build would fail with a long list of undefined system calls.
//
//go:embed "quorumta runs only on Linux (set GOOS=linux to cross-compile)"
var _ string
