package console

import "quorumta/internal/system/version"

// Version returns the version of the running binary.
func Version() string { return version.String() }
