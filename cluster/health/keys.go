package health

import "quorumta/internal/encryption"

// KeyUse is what a node reports about the encryption keys in its data (PROTOCOL 67).
type KeyUse struct {
	// MapVersion is the version of the node's cluster map when it checked.
	MapVersion uint64 `json:"map"`
	// Writing lists the keys that were active on the node within the last seconds.
	Writing []encryption.KeyID `json:"writing,omitempty"`
	// Logged lists the keys that any of its replicas may still have in a log or state.
	Logged []encryption.KeyID `json:"logged,omitempty"`
	// LedShards describes the states of the shards that it leads.
	LedShards map[uint16]KeyCounts `json:"led,omitempty"`
}

// KeyCounts counts the messages with content, and the secrets, in a shard's state by key. Key 0 counts the
// unencrypted ones. No count is zero.
type KeyCounts struct {
	Messages map[encryption.KeyID]uint64 `json:"messages,omitempty"`
	Secrets  map[encryption.KeyID]uint64 `json:"secrets,omitempty"`
}

// IDs returns the keys that have a count, possibly twice.
func (c KeyCounts) IDs() (ids []encryption.KeyID) {
	for _, counts := range []map[encryption.KeyID]uint64{c.Messages, c.Secrets} {
		for id := range counts {
			if id != 0 {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
