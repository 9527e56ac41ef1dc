package control

import (
	"fmt"
	"slices"

	"quorumta/internal/encryption"
)

const (
	// maxRetiredKeys limits Map.RetiredKeys. It must never change, or replicas would diverge.
	maxRetiredKeys = 4096
)

// FormerKeys returns the keys that the cluster has used before the active one. They only decrypt, wherever a node
// lists them, because a leak may be the reason why they were replaced.
func (m Map) FormerKeys() []encryption.KeyID {
	ids := slices.Clone(m.RetiredKeys)
	for _, k := range m.Keys {
		if k.ID != m.ActiveKey {
			ids = append(ids, k.ID)
		}
	}
	return ids
}

// PreferredKey returns the key that a node with the given keys wants for new data: the last that is not a former
// key, or 0.
func (m Map) PreferredKey(ids []encryption.KeyID) encryption.KeyID {
	former := m.FormerKeys()
	for _, id := range slices.Backward(ids) {
		if !slices.Contains(former, id) {
			return id
		}
	}
	return 0
}

// WithFormerKeys returns m with further former keys. Those that m.Keys lists need no other record.
func (m Map) WithFormerKeys(ids []encryption.KeyID) Map {
	retired := slices.DeleteFunc(slices.Concat(m.RetiredKeys, ids), func(id encryption.KeyID) bool {
		return slices.ContainsFunc(m.Keys, func(k Key) bool { return k.ID == id })
	})
	m.RetiredKeys = retired[max(0, len(retired)-maxRetiredKeys):]
	return m
}

// applyKeysChanged applies a KeysChanged event.
func (m *Map) applyKeysChanged(e Event) {
	m.ActiveKey = e.ActiveKey
	m.Keys = e.Keys
	m.AwaitsKey = false
	*m = m.WithFormerKeys(e.RetiredKeys)
}

// ReactivateKey returns the event that makes a former key the active one. Like a new key, it must be the last key on
// every full member. It is idempotent.
func (m Map) ReactivateKey(id encryption.KeyID, keysByMember map[string][]encryption.KeyID) ([]Event, error) {
	if m.Encrypted() && id == m.ActiveKey {
		return nil, nil
	}
	if !slices.Contains(m.FormerKeys(), id) {
		return nil, fmt.Errorf("the cluster has not retired key %s; a new key becomes active once it is the last key on every full node", id)
	}
	last := func(ids []encryption.KeyID) encryption.KeyID { return ids[len(ids)-1] }
	if err := m.checkActivation(id, keysByMember, last); err != nil {
		return nil, err
	}
	keys := slices.DeleteFunc(slices.Clone(m.Keys), func(k Key) bool { return k.ID == id })
	return []Event{{Kind: KeysChanged, ActiveKey: id, Keys: append(keys, Key{id, KeyNeeded})}}, nil
}
