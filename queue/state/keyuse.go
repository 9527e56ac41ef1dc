package state

import (
	"cmp"
	"slices"

	"quorumta/internal/encryption"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// KeyUse counts the stored content that needs one encryption key.
type KeyUse struct {
	Key encryption.KeyID
	// Queued counts queued messages, Retained completed ones whose content is retained, and Uploads unfinished
	// uploads.
	Queued, Retained, Uploads uint64
}

// KeysInUse returns the keys that the shard's content needs, in ascending order. It reads a single row.
func KeysInUse(r Reader) []KeyUse {
	row := readRows(r, keys.ShardKey())[0]
	if row == nil {
		return nil
	}
	return decodeRow(keys.ShardKey(), row, describeShard).keyUses
}

// keyUseChange is what an event adds to the counters of a KeyUse.
type keyUseChange struct{ queued, retained, uploads int64 }

// countKey updates the counters of a key, and drops a key that nothing needs. Plaintext is not counted.
func (s *shardRow) countKey(id encryption.KeyID, c keyUseChange) {
	if id == 0 {
		return
	}
	i, found := slices.BinarySearchFunc(s.keyUses, id, func(u KeyUse, id encryption.KeyID) int { return cmp.Compare(u.Key, id) })
	if !found {
		s.keyUses = slices.Insert(s.keyUses, i, KeyUse{Key: id})
	}
	u := &s.keyUses[i]
	u.Queued += uint64(c.queued)
	u.Retained += uint64(c.retained)
	u.Uploads += uint64(c.uploads)
	if *u == (KeyUse{Key: id}) {
		s.keyUses = slices.Delete(s.keyUses, i, i+1)
	}
}

// describeKeyUse encodes or decodes a KeyUse.
func describeKeyUse(f *codec.Fields, u *KeyUse) {
	event.DescribeKeyID(f, 1, &u.Key)
	f.Uint64(2, &u.Queued)
	f.Uint64(3, &u.Retained)
	f.Uint64(4, &u.Uploads)
}

// isValidChunk reports whether stored can be the form, under a key, of size bytes of content.
func isValidChunk(stored []byte, size int64, key encryption.KeyID) bool {
	if key == 0 {
		return size == int64(len(stored)) && size <= event.MaxPartBytes
	}
	return size <= event.MaxPartBytes && len(stored) >= event.ChunkOverhead && int64(len(stored)) <= size+event.ChunkOverhead
}
