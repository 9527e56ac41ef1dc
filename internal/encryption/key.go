package encryption

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
)

// keySize is the length of a key and of its subkeys, in bytes.
const keySize = 32

// Overhead is the number of bytes that Cipher.Seal adds: a nonce and an authentication tag.
const Overhead = 12 + 16

// ErrCorrupt means that data does not authenticate under the key that it names.
var ErrCorrupt = errors.New("the encrypted data is damaged or belongs to something else")

// KeyID identifies a key. It is derived from the key, and is not secret. Zero stands for no key.
type KeyID uint64

// ParseKeyID parses the result of KeyID.String.
func ParseKeyID(text string) (KeyID, error) {
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil || len(text) != 16 {
		return 0, fmt.Errorf("%q is not the ID of an encryption key, which has 16 hexadecimal digits", text)
	}
	return KeyID(id), nil
}

// String returns the ID as 16 hexadecimal digits.
func (id KeyID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// MarshalText implements encoding.TextMarshaler.
func (id KeyID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *KeyID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseKeyID(string(text))
	return err
}

// Key is an encryption key.
type Key struct {
	id KeyID
	// derive returns the subkey for a label. Only this closure holds the key material, so no formatter or encoder
	// can print it.
	derive func(label string) []byte
}

// GenerateKey returns a new random key, as a line of a key file without its line ending.
func GenerateKey() string {
	material := make([]byte, keySize)
	_, _ = rand.Read(material) // never fails
	return base64.StdEncoding.EncodeToString(material)
}

// newKey returns the key with the given material, which must be keySize random bytes.
func newKey(material []byte) *Key {
	k := &Key{derive: func(label string) []byte {
		return must(hkdf.Expand(sha256.New, material, "quorumta "+label, keySize))
	}}
	k.id = max(KeyID(binary.BigEndian.Uint64(k.derive("id"))), 1)
	return k
}

// ID returns the key's ID. It is 0 for a nil Key.
func (k *Key) ID() KeyID {
	if k == nil {
		return 0
	}
	return k.id
}

// Cipher returns the cipher for a context. Data that it seals opens only with the same key and context.
func (k *Key) Cipher(context string) Cipher {
	return Cipher{must(cipher.NewGCMWithRandomNonce(must(aes.NewCipher(k.derive("cipher " + context)))))}
}

// KeyedHash returns a keyed hash of a digest. Unlike the digest, it cannot confirm a guess without the key.
func (k *Key) KeyedHash(digest []byte) []byte { return k.derive("blind " + string(digest)) }

// Cipher is AES-256-GCM with random nonces.
type Cipher struct{ aead cipher.AEAD }

// Seal appends the encrypted plaintext to dst. label is authenticated but not stored.
func (c Cipher) Seal(dst, plaintext, label []byte) []byte {
	return c.aead.Seal(dst, nil, plaintext, label)
}

// Open returns the plaintext of what Seal appended for the same label, or ErrCorrupt. It does not modify sealed.
func (c Cipher) Open(sealed, label []byte) ([]byte, error) {
	plaintext, err := c.aead.Open(nil, nil, sealed, label)
	if err != nil {
		return nil, ErrCorrupt
	}
	return plaintext, nil
}

// must returns v. The constructors that it wraps fail only for invalid sizes, and ours are constants.
func must[T any](v T, err error) T {
	if err != nil {
		panic("internal error: cannot set up encryption: " + err.Error())
	}
	return v
}
