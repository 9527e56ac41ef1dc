package control

import (
	"crypto/sha256"
	"encoding/json"
	"slices"

	"quorumta/internal/encryption"
)

// An item's hash confirms a guess at its content, and so does a label such as a configuration's digest. Witnesses
// and backups have the cluster map, so both fields are encrypted with the content. Item.Private holds the hash
// followed by the label.

// privateContext returns the encryption context of x.Private.
func (x Item) privateContext() string { return "metadata of item " + x.Name }

// MarshalJSON implements json.Marshaler. It omits the fields that Private holds, so that no map, RPC or backup can
// disclose what a node has decrypted.
func (x Item) MarshalJSON() ([]byte, error) {
	type fields Item
	if x.Private != nil {
		x.Hash = nil
		x.Label = ""
	}
	return json.Marshal(fields(x))
}

// IsMetadataEncrypted reports whether the item's Hash and Label are empty because they have not been decrypted.
func (x Item) IsMetadataEncrypted() bool { return x.Private != nil && x.Hash == nil }

// DecryptMetadata returns the item with its Hash and Label decrypted. Without the key, it stays IsMetadataEncrypted.
func (x Item) DecryptMetadata(ring *encryption.Ring) Item {
	if !x.IsMetadataEncrypted() {
		return x
	}
	plain, err := ring.Open(x.privateContext(), x.Private)
	if err != nil || len(plain) < sha256.Size {
		return x
	}
	x.Hash = plain[:sha256.Size]
	x.Label = string(plain[sha256.Size:])
	return x
}

// DecryptItemMetadata returns the map with Item.DecryptMetadata applied to a copy of its items.
func (m Map) DecryptItemMetadata(ring *encryption.Ring) Map {
	m.Items = slices.Clone(m.Items)
	for i, x := range m.Items {
		m.Items[i] = x.DecryptMetadata(ring)
	}
	return m
}

// EncryptWithMetadata is Encrypt, and also encrypts the hash and the label. x must not be IsMetadataEncrypted.
func (x Item) EncryptWithMetadata(key *encryption.Key, content []byte) (Item, []byte) {
	x, content = x.Encrypt(key, content)
	x.Private = key.Seal(x.privateContext(), slices.Concat(x.Hash, []byte(x.Label)))
	return x, content
}

// NeedsEncryption reports whether EncryptWithMetadata must be applied to a stored item to put all of it under the active key.
func (m Map) NeedsEncryption(x Item) bool {
	if x.Empty() {
		return false
	}
	privateKey, _ := encryption.SealingKeyID(x.Private)
	return x.Key != m.ActiveKey || privateKey != m.ActiveKey
}
