package token

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"
)

// accessPrefix begins the text of every secret for the admin port, before 32 bytes in
// base64url without padding.
const accessPrefix = "qa1."

const accessSize = 32

// ErrAccess: the text is no secret for the admin port.
var ErrAccess = errors.New(`invalid access token: expected 47 characters starting with "qa1."; create one with quorumta cluster token --role ROLE --name NAME`)

// NewAccess draws a secret for the admin port.
func NewAccess() (secret []byte, text string) {
	secret = make([]byte, accessSize)
	_, _ = rand.Read(secret) // never fails (crypto/rand since Go 1.24)
	return secret, accessPrefix + base64.RawURLEncoding.EncodeToString(secret)
}

// ParseAccess reads the text of a secret for the admin port.
func ParseAccess(s string) ([]byte, error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(s), accessPrefix)
	if !ok {
		return nil, ErrAccess
	}
	secret, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(secret) != accessSize {
		return nil, ErrAccess
	}
	return secret, nil
}
