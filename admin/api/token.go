package api

import (
	"encoding/base64"
	"errors"
	"strings"
)

// joinTokenPrefix starts every join token and identifies its version.
const joinTokenPrefix = "qt1."

// JoinSecretSize is the length of a join token's secret in bytes.
const JoinSecretSize = 16

const caHashSize = 32

// JoinToken lets one node join the cluster. Its text form is "qt1." followed by the unpadded base64url encoding of
// CA (32 bytes) and Secret (16 bytes).
type JoinToken struct {
	// CA is the SHA-256 of the certificate of the cluster's CA.
	CA [caHashSize]byte
	// Secret authenticates the node. The cluster stores only its hash.
	Secret [JoinSecretSize]byte
}

// String returns the token's text form.
func (t JoinToken) String() string {
	return joinTokenPrefix + base64.RawURLEncoding.EncodeToString(append(t.CA[:], t.Secret[:]...))
}

// ErrInvalidJoinToken means that a string is not a well-formed join token.
var ErrInvalidJoinToken = errors.New(`invalid join token: expected 68 characters starting with "qt1."; copy the complete output of quorumta cluster token`)

// ParseJoinToken parses the text form of a join token.
func ParseJoinToken(s string) (JoinToken, error) {
	var t JoinToken
	text, ok := strings.CutPrefix(strings.TrimSpace(s), joinTokenPrefix)
	if !ok {
		return t, ErrInvalidJoinToken
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != caHashSize+JoinSecretSize {
		return t, ErrInvalidJoinToken
	}
	copy(t.CA[:], b)
	copy(t.Secret[:], b[caHashSize:])
	return t, nil
}
