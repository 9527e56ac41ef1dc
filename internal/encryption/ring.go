package encryption

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrNoKey matches every error that is due to a key that is not loaded.
var ErrNoKey = errors.New("an encryption key is not loaded")

// MissingKeyError is an ErrNoKey that names the key.
type MissingKeyError struct{ ID KeyID }

// Error implements error.
func (e *MissingKeyError) Error() string {
	return "encryption key " + e.ID.String() + " is not loaded; add it to encryption.key_file or to the output of encryption.key_command, above the other keys"
}

// Unwrap returns ErrNoKey.
func (e *MissingKeyError) Unwrap() error { return ErrNoKey }

// Ring is a list of keys, oldest first. A nil Ring is empty.
type Ring struct{ keys []*Key }

// ParseRing parses a key file: one key per line, in base64 or hexadecimal, with the newest last. Comments start
// with "#". A repeated key counts at its last position. Errors never quote the text.
func ParseRing(text []byte) (*Ring, error) {
	r := &Ring{}
	for i, line := range bytes.Split(text, []byte("\n")) {
		line, _, _ = bytes.Cut(line, []byte("#"))
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		material, ok := decodeKey(string(line))
		if !ok {
			return nil, fmt.Errorf("line %d is not a key; expected 32 random bytes in base64 or hexadecimal, as written by quorumta encryption new-key", i+1)
		}
		k := newKey(material)
		r.keys = append(slices.DeleteFunc(r.keys, func(old *Key) bool { return old.id == k.id }), k)
	}
	if len(r.keys) == 0 {
		return nil, errors.New("it contains no key; create one with quorumta encryption new-key")
	}
	return r, nil
}

// decodeKey decodes a key in any of the encodings that key managers print.
func decodeKey(text string) (material []byte, ok bool) {
	for _, decode := range []func(string) ([]byte, error){hex.DecodeString, base64.RawStdEncoding.DecodeString, base64.RawURLEncoding.DecodeString} {
		if material, err := decode(strings.TrimRight(text, "=")); err == nil && len(material) == keySize {
			return material, true
		}
	}
	return nil, false
}

// IDs returns the IDs of the keys, oldest first.
func (r *Ring) IDs() []KeyID {
	if r == nil {
		return nil
	}
	ids := make([]KeyID, len(r.keys))
	for i, k := range r.keys {
		ids[i] = k.id
	}
	return ids
}

// Newest returns the last key, which the operator wants new data to use, or nil if there is none.
func (r *Ring) Newest() *Key {
	if r == nil {
		return nil
	}
	return r.keys[len(r.keys)-1]
}

// WithOlder returns a ring that has the given keys, followed by those of r.
func (r *Ring) WithOlder(keys []*Key) *Ring {
	switch {
	case len(keys) == 0:
		return r
	case r == nil:
		return &Ring{keys}
	}
	return &Ring{slices.Concat(keys, r.keys)}
}

// Key returns the key with an ID, or a *MissingKeyError.
func (r *Ring) Key(id KeyID) (*Key, error) {
	if r != nil {
		for _, k := range r.keys {
			if k.id == id {
				return k, nil
			}
		}
	}
	return nil, &MissingKeyError{id}
}

// Keys supplies a node's current keys. Its methods are called for every message, concurrently, and must not block.
type Keys interface {
	// Ring returns the loaded keys.
	Ring() *Ring
	// Active returns the key for new data, or nil if encryption is off. After an error the node must not store
	// new data at all.
	Active() (*Key, error)
}

// FixedKeys is a Keys that never changes. The zero value turns encryption off.
type FixedKeys struct {
	Loaded   *Ring
	ActiveID KeyID
}

// Ring implements Keys.
func (f FixedKeys) Ring() *Ring { return f.Loaded }

// Active implements Keys.
func (f FixedKeys) Active() (*Key, error) {
	if f.ActiveID == 0 {
		return nil, nil
	}
	return f.Loaded.Key(f.ActiveID)
}
