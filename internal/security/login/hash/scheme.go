package hash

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

// digests are the schemes that hash once, with a salt behind the digest if there is one.
// Directories have them by RFC 2307 and its followers.
var digests = map[string]func() hash.Hash{
	"MD5": md5.New, "LDAP-MD5": md5.New, "PLAIN-MD5": md5.New, "SMD5": md5.New,
	"SHA": sha1.New, "SHA1": sha1.New, "SSHA": sha1.New,
	"SHA256": sha256.New, "SSHA256": sha256.New,
	"SHA512": sha512.New, "SSHA512": sha512.New,
}

// repeated are the schemes of PBKDF2 by the digest that they repeat.
var repeated = map[string]func() hash.Hash{
	"PBKDF2": sha1.New, "PBKDF2-SHA1": sha1.New, "PBKDF2-SHA256": sha256.New, "PBKDF2-SHA512": sha512.New,
}

// challenged are the schemes that keep what SCRAM needs, by its digest.
var challenged = map[string]func() hash.Hash{"SCRAM-SHA-1": sha1.New, "SCRAM-SHA-256": sha256.New}

// parseScheme reads what stands behind {NAME} or {NAME.ENCODING}.
func parseScheme(name, encoding, text string, plain bool) (Stored, error) {
	switch name {
	case "PLAIN", "CLEAR", "CLEARTEXT":
		s := clear(text)
		switch {
		case s.fits == nil:
			return s, ErrNone
		case !plain:
			return Stored{}, ErrPlain
		}
		return s, nil
	case "CRYPT", "MD5-CRYPT", "SHA256-CRYPT", "SHA512-CRYPT", "BLF-CRYPT", "ARGON2", "ARGON2I", "ARGON2ID":
		return parseCrypt(hashed(text))
	}
	text = hashed(text)
	if text == "" {
		return Stored{}, ErrNone
	}
	if digest := repeated[name]; digest != nil {
		return derived(digest, text)
	}
	if digest := challenged[name]; digest != nil {
		return keyed(digest, text)
	}
	digest := digests[name]
	if digest == nil {
		return Stored{}, ErrUnknown
	}
	if name == "MD5" && modular.MatchString(text) {
		return parseCrypt(text) // Dovecot's name for MD5-CRYPT
	}
	want, err := decode(text, encoding, digest().Size())
	if err != nil {
		return Stored{}, ErrUnknown
	}
	want, salt := want[:digest().Size()], want[digest().Size():]
	return Stored{func(password string) bool {
		h := digest()
		h.Write([]byte(password))
		h.Write(salt)
		return same(h.Sum(nil), want)
	}}, nil
}

// decode reads a digest with its salt. Where no encoding is named the length tells it: a
// digest has more digits than letters of base64.
func decode(text, encoding string, size int) ([]byte, error) {
	decoders := []func(string) ([]byte, error){base64.StdEncoding.DecodeString, base64.RawStdEncoding.DecodeString}
	if encoding == "HEX" || encoding == "" && len(text) == 2*size {
		decoders = []func(string) ([]byte, error){hex.DecodeString, base64.StdEncoding.DecodeString}
	}
	for _, f := range decoders {
		if b, err := f(text); err == nil && len(b) >= size {
			return b, nil
		}
	}
	return nil, ErrUnknown
}

// derived reads PBKDF2 as Dovecot writes it, "$1$salt$rounds$digest" with a salt that is
// used as it stands and a digest in hexadecimal, or as OpenLDAP does, "rounds$salt$digest"
// with both in base64 that has "." for "+".
func derived(digest func() hash.Hash, text string) (Stored, error) {
	var count string
	var salt, want []byte
	var err, err2 error
	parts := strings.Split(text, "$")
	switch {
	case len(parts) == 5 && parts[0] == "" && parts[1] == "1":
		count, salt = parts[3], []byte(parts[2])
		want, err = hex.DecodeString(parts[4])
	case len(parts) == 3:
		adapted := strings.NewReplacer(".", "+", "=", "")
		count = parts[0]
		salt, err = base64.RawStdEncoding.DecodeString(adapted.Replace(parts[1]))
		want, err2 = base64.RawStdEncoding.DecodeString(adapted.Replace(parts[2]))
	}
	rounds, err3 := strconv.Atoi(count)
	if err != nil || err2 != nil || err3 != nil || rounds < 1 || len(want) < 16 || len(want) > 64 {
		return Stored{}, ErrUnknown
	}
	if rounds > mostRounds {
		return Stored{}, ErrCostly
	}
	return Stored{func(password string) bool {
		key, err := pbkdf2.Key(digest, password, salt, rounds, len(want))
		return err == nil && same(key, want)
	}}, nil
}

// keyed reads what SCRAM keeps of a password (RFC 5802, section 3) as Dovecot writes it,
// "rounds,salt,StoredKey,ServerKey". A password that is said itself fits that, too.
func keyed(digest func() hash.Hash, text string) (Stored, error) {
	parts := strings.Split(text, ",")
	if len(parts) != 4 {
		return Stored{}, ErrUnknown
	}
	rounds, err := strconv.Atoi(parts[0])
	salt, err2 := base64.StdEncoding.DecodeString(parts[1])
	want, err3 := base64.StdEncoding.DecodeString(parts[2])
	if err != nil || err2 != nil || err3 != nil || rounds < 1 || len(want) != digest().Size() {
		return Stored{}, ErrUnknown
	}
	if rounds > mostRounds {
		return Stored{}, ErrCostly
	}
	return Stored{func(password string) bool {
		salted, err := pbkdf2.Key(digest, password, salt, rounds, len(want))
		if err != nil {
			return false
		}
		client := hmac.New(digest, salted)
		client.Write([]byte("Client Key"))
		stored := digest()
		stored.Write(client.Sum(nil))
		return same(stored.Sum(nil), want)
	}}, nil
}
