package tlsutil

import (
	"crypto/fips140"
	"fmt"
)

// minHMACKeyBytes is the size of the shortest approved HMAC key (NIST SP 800-131A).
const minHMACKeyBytes = 112 / 8

// FIPSError reports an algorithm that cannot be used with fips140=only.
type FIPSError struct{ Algorithm string }

// Error implements error.
func (e *FIPSError) Error() string {
	return fmt.Sprintf("GODEBUG=fips140=only does not allow %s", e.Algorithm)
}

// RefuseIfFIPSOnly returns an Error if only approved algorithms are allowed. algorithm describes an unapproved one, or is
// "" if there is none.
func RefuseIfFIPSOnly(algorithm string) error {
	if algorithm == "" || !fips140.Enforced() {
		return nil
	}
	return &FIPSError{algorithm}
}

// DescribeNonFIPSHMACKey returns a description of key if it is not approved, and otherwise "".
func DescribeNonFIPSHMACKey(key []byte) string {
	if len(key) >= minHMACKeyBytes {
		return ""
	}
	return fmt.Sprintf("an HMAC key shorter than %d bytes", minHMACKeyBytes)
}

// FIPSMode returns "off", "on" or "only".
func FIPSMode() string {
	switch {
	case fips140.Enforced():
		return "only"
	case fips140.Enabled():
		return "on"
	}
	return "off"
}

// RecoverFIPSPanic must be deferred around a library call whose algorithm a remote server chooses. With fips140=only, it
// converts a panic to an error in *err that names algorithm as the likely cause.
func RecoverFIPSPanic(err *error, algorithm string) {
	if !fips140.Enforced() {
		return
	}
	if panicked := recover(); panicked != nil {
		*err = fmt.Errorf("%w: %v", &FIPSError{algorithm}, panicked)
	}
}
