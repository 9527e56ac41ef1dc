package login

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
)

// generatedRounds is the number of rounds that OWASP recommends for PBKDF2 with SHA-512.
const generatedRounds = 210_000

// GenerateHash returns a salted hash of password that ParseHash accepts. It uses PBKDF2, which also works in FIPS mode.
func GenerateHash(password string) (string, error) {
	salt := make([]byte, 16)
	_, _ = rand.Read(salt) // never fails
	key, err := pbkdf2.Key(sha512.New, password, salt, generatedRounds, sha512.Size)
	if err != nil {
		return "", fmt.Errorf("cannot hash the password: %w", err)
	}
	encode := base64.RawStdEncoding.EncodeToString
	return fmt.Sprintf("{PBKDF2-SHA512}%d$%s$%s", generatedRounds, encode(salt), encode(key)), nil
}
