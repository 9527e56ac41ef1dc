package api

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"
)

// accessTokenPrefix starts every access token. It is followed by 32 bytes in unpadded base64url.
const accessTokenPrefix = "qa1."

const accessTokenBytes = 32

// errInvalidAccessToken means that a string is not a well-formed access token.
var errInvalidAccessToken = errors.New(`invalid access token: expected 47 characters starting with "qa1."; create one with quorumta cluster token --role ROLE --name NAME`)

// NewAccessToken generates a random access token for the admin port, and returns its secret and its text form.
func NewAccessToken() (secret []byte, text string) {
	secret = make([]byte, accessTokenBytes)
	_, _ = rand.Read(secret) // never fails (crypto/rand since Go 1.24)
	return secret, accessTokenPrefix + base64.RawURLEncoding.EncodeToString(secret)
}

// ParseAccessToken returns the secret of an access token in text form.
func ParseAccessToken(s string) ([]byte, error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(s), accessTokenPrefix)
	if !ok {
		return nil, errInvalidAccessToken
	}
	secret, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(secret) != accessTokenBytes {
		return nil, errInvalidAccessToken
	}
	return secret, nil
}
