package token

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"
)

// accessPrefix starts every access token. It is followed by 32 bytes in unpadded base64url.
const accessPrefix = "qa1."

const accessSize = 32

// ErrAccess means that a string is not a well-formed access token.
var ErrAccess = errors.New(`invalid access token: expected 47 characters starting with "qa1."; create one with quorumta cluster token --role ROLE --name NAME`)

// NewAccess generates a random access token for the admin port, and returns its secret and its text form.
func NewAccess() (secret []byte, text string) {
	secret = make([]byte, accessSize)
	_, _ = rand.Read(secret) // never fails (crypto/rand since Go 1.24)
	return secret, accessPrefix + base64.RawURLEncoding.EncodeToString(secret)
}

// ParseAccess returns the secret of an access token in text form.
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
