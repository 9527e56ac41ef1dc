package parts

import "quorumta/mail/header"

// Sound is the former name of ValidateHeader.
//
// Deprecated: Use [ValidateHeader].
func Sound(h header.Header) error { return ValidateHeader(h) }
