package login

import (
	"strings"

	"quorumta/internal/tlsutil"
)

// minApprovedSaltBytes is the size of the shortest approved PBKDF2 salt (NIST SP 800-132, section 5.1).
const minApprovedSaltBytes = 16

// unapprovedCrypts names the crypt(3) schemes that do not use Go's cryptographic module, by prefix.
var unapprovedCrypts = map[string]string{"$2": "bcrypt", "$y$": "yescrypt", "$7$": "scrypt", "$argon2": "Argon2"}

// FIPSViolation returns what FIPS 140-3 does not approve about the hash, or "".
func (s PasswordHash) FIPSViolation() string { return s.unapproved }

// newStdlibHash returns a hash that match verifies with the standard library. It fails if the library would refuse
// what unapproved describes.
func newStdlibHash(unapproved string, match func(password string) bool) (PasswordHash, error) {
	if err := tlsutil.RefuseIfFIPSOnly(unapproved); err != nil {
		return PasswordHash{}, err
	}
	return PasswordHash{match: match, unapproved: unapproved}, nil
}

// unapprovedCrypt returns the name of the scheme of a crypt(3) hash if it is in unapprovedCrypts, and otherwise "".
func unapprovedCrypt(text string) string {
	for prefix, name := range unapprovedCrypts {
		if strings.HasPrefix(text, prefix) {
			return name
		}
	}
	return ""
}

// unapprovedDigest returns the name of the hash function with the given output size if it is not approved, and
// otherwise "".
func unapprovedDigest(size int) string { return map[int]string{16: "MD5", 20: "SHA-1"}[size] }

// unapprovedPBKDF2 returns what is not approved about PBKDF2 with the given digest size and salt, or "".
func unapprovedPBKDF2(size int, salt []byte) string {
	if name := unapprovedDigest(size); name != "" || len(salt) >= minApprovedSaltBytes {
		return name
	}
	return "PBKDF2 with a salt shorter than 16 bytes"
}
