package encryption

import (
	"bytes"
	"encoding/binary"
)

// A sealed value names its key: valueMagic, the key's ID in 8 big-endian bytes, and the output of Cipher.Seal.
const (
	valueMagic      = "\x00qenc\x01"
	valueHeaderSize = len(valueMagic) + 8
)

// Seal encrypts a small value, such as a stored secret. context says what the value is, and must be given again
// to Ring.Open.
func (k *Key) Seal(context string, plaintext []byte) []byte {
	sealed := append(make([]byte, 0, valueHeaderSize+len(plaintext)+Overhead), valueMagic...)
	sealed = binary.BigEndian.AppendUint64(sealed, uint64(k.id))
	return k.Cipher("value "+context).Seal(sealed, plaintext, nil)
}

// SealingKeyID returns the key of a value that Key.Seal wrote, and false for any other data.
func SealingKeyID(b []byte) (KeyID, bool) {
	if len(b) < valueHeaderSize || !bytes.HasPrefix(b, []byte(valueMagic)) {
		return 0, false
	}
	return KeyID(binary.BigEndian.Uint64(b[len(valueMagic):])), true
}

// Open decrypts a value that Key.Seal wrote. It fails with a *MissingKeyError or ErrCorrupt.
func (r *Ring) Open(context string, sealed []byte) ([]byte, error) {
	id, ok := SealingKeyID(sealed)
	if !ok {
		return nil, ErrCorrupt
	}
	k, err := r.Key(id)
	if err != nil {
		return nil, err
	}
	return k.Cipher("value "+context).Open(sealed[valueHeaderSize:], nil)
}
