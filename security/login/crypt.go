package login

import (
	"cmp"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"hash"
	"strconv"
	"strings"

	"github.com/go-crypt/x/crypt"
	"github.com/go-crypt/x/yescrypt"
	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
	"golang.org/x/crypto/scrypt"
)

// Cost limits, so that a stored hash cannot make a login use unbounded time or memory.
const (
	// maxRounds of SHA-crypt or PBKDF2 take a few seconds.
	maxRounds = 10_000_000
	// maxBcryptCost takes about 4 s.
	maxBcryptCost = 16
	// maxMemoryKiB applies to argon2 and scrypt.
	maxMemoryKiB = 1 << 20
	// maxArgonWork limits memory in KiB times passes. 16 passes over 1 GiB take about 10 s.
	maxArgonWork = 16 << 20
)

// constantTimeEqual compares a and b without revealing through timing where they differ or whether their
// lengths match.
func constantTimeEqual(a, b []byte) bool {
	x := sha256.Sum256(a)
	y := sha256.Sum256(b)
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}

// parseCrypt parses a hash in the modular crypt format, "$id$...".
func parseCrypt(text string) (PasswordHash, error) {
	s, err := parseCryptScheme(text)
	s.unapproved = cmp.Or(s.unapproved, unapprovedCrypt(text))
	return s, err
}

// parseCryptScheme selects the parser for a hash in the modular crypt format.
func parseCryptScheme(text string) (PasswordHash, error) {
	parts := strings.Split(text, "$") // the first part is empty
	if len(parts) < 3 || parts[len(parts)-1] == "" {
		return PasswordHash{}, ErrUnknownHash
	}
	switch kind := parts[1]; kind {
	case "1":
		return parseMD5Crypt(parts[2:])
	case "5":
		return parseSHACrypt(sha256.New, parts[2:])
	case "6":
		return parseSHACrypt(sha512.New, parts[2:])
	case "2a", "2b", "2y":
		return parseBcrypt(text)
	case "y":
		return parseYescrypt(text, parts)
	case "7":
		return parseScrypt(parts[2:])
	case "argon2i", "argon2id":
		return parseArgon2(kind, parts[2:])
	}
	return PasswordHash{}, ErrUnknownHash
}

// parseMD5Crypt parses the "salt$hash" parts of an MD5-crypt hash.
func parseMD5Crypt(parts []string) (PasswordHash, error) {
	const maxSalt = 8
	// The 128-bit digest takes 22 characters.
	if len(parts) != 2 || len(parts[1]) != 22 {
		return PasswordHash{}, ErrUnknownHash
	}
	salt := []byte(parts[0][:min(len(parts[0]), maxSalt)])
	return newStdlibHash("MD5", func(password string) bool {
		return constantTimeEqual(crypt.KeyMD5Crypt([]byte(password), salt), []byte(parts[1]))
	})
}

// parseSHACrypt parses the "rounds=N$salt$hash" parts of a SHA-crypt hash. The rounds are optional.
func parseSHACrypt(digest func() hash.Hash, parts []string) (PasswordHash, error) {
	const (
		defaultRounds, minRounds = 5000, 1000
		maxSalt                  = 16
	)
	rounds := defaultRounds
	if text, ok := strings.CutPrefix(parts[0], "rounds="); ok {
		n, err := strconv.Atoi(text)
		if err != nil {
			return PasswordHash{}, ErrUnknownHash
		}
		rounds = max(n, minRounds)
		parts = parts[1:]
	}
	// Each character of the encoded digest holds 6 bits.
	if len(parts) != 2 || len(parts[1]) != (digest().Size()*8+5)/6 {
		return PasswordHash{}, ErrUnknownHash
	}
	if rounds > maxRounds {
		return PasswordHash{}, ErrHashTooCostly
	}
	salt := []byte(parts[0][:min(len(parts[0]), maxSalt)])
	return PasswordHash{match: func(password string) bool {
		return constantTimeEqual(crypt.KeySHACrypt(digest, []byte(password), salt, rounds), []byte(parts[1]))
	}}, nil
}

// parseBcrypt parses a bcrypt hash and enforces the cost limit.
func parseBcrypt(text string) (PasswordHash, error) {
	cost, err := bcrypt.Cost([]byte(text))
	if err != nil || len(text) != 60 {
		return PasswordHash{}, ErrUnknownHash
	}
	if cost > maxBcryptCost {
		return PasswordHash{}, ErrHashTooCostly
	}
	return PasswordHash{match: func(password string) bool {
		return bcrypt.CompareHashAndPassword([]byte(text), []byte(password)) == nil
	}}, nil
}

// parseYescrypt parses a yescrypt hash with the parameters that crypt(3) generates. The bounds on N and r are
// those that the library supports, and limit the memory to 1 GiB.
func parseYescrypt(text string, parts []string) (PasswordHash, error) {
	// parts holds "", "y", three characters of parameters, the salt, and a 256-bit digest in 43 characters.
	if len(parts) != 5 || len(parts[4]) != 43 || len(parts[2]) != 3 {
		return PasswordHash{}, ErrUnknownHash
	}
	flags, log2N, r, err := yescrypt.DecodeSetting([]byte(parts[2]))
	if err != nil || flags == 0 || log2N < 10 || r < 1 || r > 32 || yescrypt.Decode64([]byte(parts[3])) == nil {
		return PasswordHash{}, ErrUnknownHash
	}
	if log2N > 18 {
		return PasswordHash{}, ErrHashTooCostly
	}
	return PasswordHash{memoryBytes: scryptMemoryBytes(log2N, r), match: func(password string) bool {
		got, err := yescrypt.Hash([]byte(password), []byte(text))
		return err == nil && constantTimeEqual(got, []byte(text))
	}}, nil
}

// parseScrypt parses a crypt(3) scrypt hash ("$7$"): one digit for log2 N, five each for r and p, the salt,
// and the hash. The salt is not decoded.
func parseScrypt(parts []string) (PasswordHash, error) {
	const digits = 1 + 5 + 5
	if len(parts) != 2 || len(parts[0]) < digits || len(parts[1]) != 43 {
		return PasswordHash{}, ErrUnknownHash
	}
	setting := parts[0][:digits]
	salt := []byte(parts[0][digits:])
	log2N, ok := decodeCryptInt(setting[:1])
	r, ok2 := decodeCryptInt(setting[1:6])
	p, ok3 := decodeCryptInt(setting[6:])
	if !ok || !ok2 || !ok3 || log2N < 1 || r < 1 || p < 1 {
		return PasswordHash{}, ErrUnknownHash
	}
	// scrypt needs 128*r*N bytes, or r*N/8 KiB, and p times that much work.
	if log2N > 24 || r > 64 || p > 64 || (r<<log2N)/8 > maxMemoryKiB || p*(r<<log2N)/8 > 4*maxMemoryKiB {
		return PasswordHash{}, ErrHashTooCostly
	}
	return PasswordHash{memoryBytes: scryptMemoryBytes(log2N, r), match: func(password string) bool {
		key, err := scrypt.Key([]byte(password), salt, 1<<log2N, r, p, 32)
		return err == nil && constantTimeEqual(yescrypt.Encode64(key), []byte(parts[1]))
	}}, nil
}

// scryptMemoryBytes returns the memory that scrypt and yescrypt need: N blocks of 128 * r bytes (RFC 7914, section 5).
func scryptMemoryBytes(log2N, r int) int64 { return int64(128*r) << log2N }

// decodeCryptInt decodes a little-endian integer in the base64 alphabet of crypt(3).
func decodeCryptInt(digits string) (n int, ok bool) {
	const alphabet = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	for i := range len(digits) {
		d := strings.IndexByte(alphabet, digits[i])
		if d < 0 {
			return 0, false
		}
		n |= d << (6 * i)
	}
	return n, true
}

// parseArgon2 parses the "v=19$m=65536,t=3,p=4$salt$hash" parts of an argon2 hash.
func parseArgon2(kind string, parts []string) (PasswordHash, error) {
	var memory, passes uint32
	var threads uint8
	if len(parts) != 4 || parts[0] != fmt.Sprintf("v=%d", argon2.Version) {
		return PasswordHash{}, ErrUnknownHash
	}
	if _, err := fmt.Sscanf(parts[1], "m=%d,t=%d,p=%d", &memory, &passes, &threads); err != nil || memory < 1 || passes < 1 || threads < 1 {
		return PasswordHash{}, ErrUnknownHash
	}
	if memory > maxMemoryKiB || uint64(memory)*uint64(passes) > maxArgonWork {
		return PasswordHash{}, ErrHashTooCostly
	}
	salt, err := base64.RawStdEncoding.DecodeString(parts[2])
	want, err2 := base64.RawStdEncoding.DecodeString(parts[3])
	if err != nil || err2 != nil || len(want) < 12 || len(want) > 512 {
		return PasswordHash{}, ErrUnknownHash
	}
	key := argon2.IDKey
	if kind == "argon2i" {
		key = argon2.Key
	}
	return PasswordHash{memoryBytes: int64(memory) << 10, match: func(password string) bool {
		return constantTimeEqual(key([]byte(password), salt, passes, memory, threads, uint32(len(want))), want)
	}}, nil
}
