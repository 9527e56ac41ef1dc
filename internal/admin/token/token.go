// Package token encodes and parses the join tokens of new nodes and the access tokens of the admin port. It
// holds no state.
package token

import (
	"encoding/base64"
	"errors"
	"strings"
)

// prefix starts every join token and identifies its version.
const prefix = "qt1."

// SecretSize is the length of a join token's secret in bytes.
const SecretSize = 16

const pinSize = 32

// Token lets one node join the cluster. Its text form is "qt1." followed by the unpadded base64url encoding of
// CA (32 bytes) and Secret (16 bytes).
type Token struct {
	// CA is the SHA-256 of the certificate of the cluster's CA.
	CA [pinSize]byte
	// Secret authenticates the node. The cluster stores only its hash.
	Secret [SecretSize]byte
}

// String returns the token's text form.
func (t Token) String() string {
	return prefix + base64.RawURLEncoding.EncodeToString(append(t.CA[:], t.Secret[:]...))
}

// ErrText means that a string is not a well-formed join token.
var ErrText = errors.New(`invalid join token: expected 68 characters starting with "qt1."; copy the complete output of quorumta cluster token`)

// Parse parses the text form of a join token.
func Parse(s string) (Token, error) {
	var t Token
	text, ok := strings.CutPrefix(strings.TrimSpace(s), prefix)
	if !ok {
		return t, ErrText
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != pinSize+SecretSize {
		return t, ErrText
	}
	copy(t.CA[:], b)
	copy(t.Secret[:], b[pinSize:])
	return t, nil
}
