package wire

import (
	"crypto/tls"

	"quorumta/cluster/control"
)

// Own is the former name of LocalIdentity.
//
// Deprecated: Use [LocalIdentity].
func Own(config *tls.Config) (c control.Certificate, err error) { return LocalIdentity(config) }
