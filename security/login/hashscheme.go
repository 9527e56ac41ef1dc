package login

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"strconv"
	"strings"
)

// digestSchemes holds the schemes that hash once and store any salt after the digest (RFC 2307 and its successors).
var digestSchemes = map[string]func() hash.Hash{
	"MD5": md5.New, "LDAP-MD5": md5.New, "PLAIN-MD5": md5.New, "SMD5": md5.New,
	"SHA": sha1.New, "SHA1": sha1.New, "SSHA": sha1.New,
	"SHA256": sha256.New, "SSHA256": sha256.New,
	"SHA512": sha512.New, "SSHA512": sha512.New,
}

// pbkdf2Schemes maps the PBKDF2 schemes to their hash functions.
var pbkdf2Schemes = map[string]func() hash.Hash{
	"PBKDF2": sha1.New, "PBKDF2-SHA1": sha1.New, "PBKDF2-SHA256": sha256.New, "PBKDF2-SHA512": sha512.New,
}

// scramSchemes maps the SCRAM schemes to their hash functions.
var scramSchemes = map[string]func() hash.Hash{"SCRAM-SHA-1": sha1.New, "SCRAM-SHA-256": sha256.New}

// parseScheme parses the text that follows {NAME} or {NAME.ENCODING}.
func parseScheme(name, encoding, text string, allowPlaintext bool) (PasswordHash, error) {
	switch name {
	case "PLAIN", "CLEAR", "CLEARTEXT":
		s := parsePlaintext(text)
		switch {
		case s.match == nil:
			return s, errNoPassword
		case !allowPlaintext:
			return PasswordHash{}, ErrPlaintextPassword
		}
		return s, nil
	case "CRYPT", "MD5-CRYPT", "SHA256-CRYPT", "SHA512-CRYPT", "BLF-CRYPT", "ARGON2", "ARGON2I", "ARGON2ID":
		return parseCrypt(firstField(text))
	}
	text = firstField(text)
	if text == "" {
		return PasswordHash{}, errNoPassword
	}
	if digest := pbkdf2Schemes[name]; digest != nil {
		return parsePBKDF2(digest, text)
	}
	if digest := scramSchemes[name]; digest != nil {
		return parseSCRAM(digest, text)
	}
	digest := digestSchemes[name]
	if digest == nil {
		return PasswordHash{}, ErrUnknownHash
	}
	if name == "MD5" && modularCryptPattern.MatchString(text) {
		return parseCrypt(text) // Dovecot's name for MD5-CRYPT
	}
	want, err := decodeDigest(text, encoding, digest().Size())
	if err != nil {
		return PasswordHash{}, ErrUnknownHash
	}
	salt := want[digest().Size():]
	want = want[:digest().Size()]
	return newStdlibHash(unapprovedDigest(len(want)), func(password string) bool {
		h := digest()
		h.Write([]byte(password))
		h.Write(salt)
		return constantTimeEqual(h.Sum(nil), want)
	})
}

// decodeDigest decodes a digest of size bytes and its salt from hex or base64. If no encoding is named, the
// length decides.
func decodeDigest(text, encoding string, size int) ([]byte, error) {
	decoders := []func(string) ([]byte, error){base64.StdEncoding.DecodeString, base64.RawStdEncoding.DecodeString}
	if encoding == "HEX" || (encoding == "" && len(text) == 2*size) {
		decoders = []func(string) ([]byte, error){hex.DecodeString, base64.StdEncoding.DecodeString}
	}
	for _, f := range decoders {
		if b, err := f(text); err == nil && len(b) >= size {
			return b, nil
		}
	}
	return nil, ErrUnknownHash
}

// parsePBKDF2 parses a PBKDF2 hash. Dovecot's format is "$1$salt$rounds$digest", with a literal salt and a hex
// digest. OpenLDAP's is "rounds$salt$digest", in base64 with "." for "+".
func parsePBKDF2(digest func() hash.Hash, text string) (PasswordHash, error) {
	var count string
	var salt, want []byte
	var err, err2 error
	parts := strings.Split(text, "$")
	switch {
	case len(parts) == 5 && parts[0] == "" && parts[1] == "1":
		count = parts[3]
		salt = []byte(parts[2])
		want, err = hex.DecodeString(parts[4])
	case len(parts) == 3:
		adapted := strings.NewReplacer(".", "+", "=", "")
		count = parts[0]
		salt, err = base64.RawStdEncoding.DecodeString(adapted.Replace(parts[1]))
		want, err2 = base64.RawStdEncoding.DecodeString(adapted.Replace(parts[2]))
	}
	rounds, err3 := strconv.Atoi(count)
	if err != nil || err2 != nil || err3 != nil || rounds < 1 || len(want) < 16 || len(want) > 64 {
		return PasswordHash{}, ErrUnknownHash
	}
	if rounds > maxRounds {
		return PasswordHash{}, ErrHashTooCostly
	}
	return newStdlibHash(unapprovedPBKDF2(digest().Size(), salt), func(password string) bool {
		key, err := pbkdf2.Key(digest, password, salt, rounds, len(want))
		return err == nil && constantTimeEqual(key, want)
	})
}

// parseSCRAM parses SCRAM credentials (RFC 5802, section 3) in Dovecot's format,
// "rounds,salt,StoredKey,ServerKey", so that a plaintext password can be checked against them.
func parseSCRAM(digest func() hash.Hash, text string) (PasswordHash, error) {
	parts := strings.Split(text, ",")
	if len(parts) != 4 {
		return PasswordHash{}, ErrUnknownHash
	}
	rounds, err := strconv.Atoi(parts[0])
	salt, err2 := base64.StdEncoding.DecodeString(parts[1])
	want, err3 := base64.StdEncoding.DecodeString(parts[2])
	if err != nil || err2 != nil || err3 != nil || rounds < 1 || len(want) != digest().Size() {
		return PasswordHash{}, ErrUnknownHash
	}
	if rounds > maxRounds {
		return PasswordHash{}, ErrHashTooCostly
	}
	return newStdlibHash(unapprovedPBKDF2(digest().Size(), salt), func(password string) bool {
		salted, err := pbkdf2.Key(digest, password, salt, rounds, len(want))
		if err != nil {
			return false
		}
		client := hmac.New(digest, salted)
		client.Write([]byte("Client Key"))
		stored := digest()
		stored.Write(client.Sum(nil))
		return constantTimeEqual(stored.Sum(nil), want)
	})
}
