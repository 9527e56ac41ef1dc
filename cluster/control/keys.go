package control

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/encryption"
)

// PlaceholderIncarnation is the incarnation of an initial member that the others did not wait for.
const PlaceholderIncarnation = "absent"

// KeyState says why an encryption key is on the map (PROTOCOL 67).
type KeyState string

const (
	// KeyNeeded means that the key is active, or that a message or a stored secret uses it. A full node that
	// lacks it accepts no mail.
	KeyNeeded KeyState = "needed"
	// KeyLogged means that only logs or lagging replicas may still use the key.
	KeyLogged KeyState = "logged"
	// KeyAbandoned means that an administrator has declared the key lost.
	KeyAbandoned KeyState = "abandoned"
)

// Key describes an encryption key that the cluster's data may use. The map never contains key material.
type Key struct {
	ID    encryption.KeyID `json:"id"`
	State KeyState         `json:"state"`
}

// KeyReports is what the live members report about encryption keys.
type KeyReports struct {
	// ByMember lists the keys of each live full member, oldest first. A member without keys has an empty entry.
	ByMember map[string][]encryption.KeyID
	// Stored lists the keys that the shards' leaders find in their states, and Writing those with which some
	// member may still encrypt. ShardsKnown is set if both are complete.
	Stored, Writing []encryption.KeyID
	ShardsKnown     bool
	// Logged lists the keys that any replica may still have in its log or state. MembersKnown is set if every
	// member has reported that for the current map.
	Logged       []encryption.KeyID
	MembersKnown bool
}

// Encrypted reports whether encryption is on.
func (m Map) Encrypted() bool { return m.ActiveKey != 0 }

// NeededKeys returns the keys that every full node must have, starting with the active one.
func (m Map) NeededKeys() (ids []encryption.KeyID) {
	if m.Encrypted() {
		ids = append(ids, m.ActiveKey)
	}
	for _, k := range m.Keys {
		if k.State == KeyNeeded && k.ID != m.ActiveKey {
			ids = append(ids, k.ID)
		}
	}
	return ids
}

// WithKeys returns m, the first map of a restored cluster, with the keys of its backup. The first is the active one.
func (m Map) WithKeys(ids []encryption.KeyID) Map {
	m.Keys = nil
	for i, id := range ids {
		m.Keys = append(m.Keys, Key{id, KeyNeeded})
		if i == 0 {
			m.ActiveKey = id
		}
	}
	return m
}

// NextKey returns the key that should become active, given the keys of the live full members. It returns 0 if no
// member has a newer key than the active one, and an error if one has but the key cannot be used yet.
func (m Map) NextKey(keysByMember map[string][]encryption.KeyID) (encryption.KeyID, error) {
	next := m.candidateKey(keysByMember)
	if next == 0 {
		return 0, nil
	}
	if err := m.requireBootstrapped(); err != nil {
		return next, err
	}
	return next, m.checkActivation(next, keysByMember, m.PreferredKey)
}

// checkActivation returns an error unless every full member has the needed keys and prefers next. prefer chooses
// among a member's keys, of which there is at least one.
func (m Map) checkActivation(next encryption.KeyID, keysByMember map[string][]encryption.KeyID, prefer func([]encryption.KeyID) encryption.KeyID) error {
	var obstacles []string
	for _, x := range fullMembers(m.Members) {
		ids, alive := keysByMember[x.Name]
		// A node whose only key is a wrong one must not be able to replace the right one.
		missingIndex := slices.IndexFunc(m.Keys, func(k Key) bool { return k.State == KeyNeeded && !slices.Contains(ids, k.ID) })
		if !alive && (x.Leaving || x.Incarnation == PlaceholderIncarnation) {
			continue
		}
		switch {
		case !alive:
			obstacles = append(obstacles, x.Name+" is down")
		case !slices.Contains(ids, next):
			obstacles = append(obstacles, x.Name+" lacks it")
		case prefer(ids) != next:
			obstacles = append(obstacles, x.Name+" lists another key last")
		case missingIndex >= 0:
			obstacles = append(obstacles, fmt.Sprintf("%s lacks the earlier key %s", x.Name, m.Keys[missingIndex].ID))
		}
	}
	if len(obstacles) > 0 {
		return fmt.Errorf("it must be the last key on every full node, but %s", strings.Join(obstacles, ", "))
	}
	return nil
}

// candidateKey returns the first key that a member prefers and that is not the active one, or 0.
func (m Map) candidateKey(keysByMember map[string][]encryption.KeyID) encryption.KeyID {
	for _, x := range m.Members {
		if id := m.PreferredKey(keysByMember[x.Name]); id != 0 && id != m.ActiveKey {
			return id
		}
	}
	return 0
}

// NextKeys returns the event that activates a new key and updates the states of the others, or none if nothing
// changes.
func (m Map) NextKeys(reports KeyReports) []Event {
	active := m.ActiveKey
	if next, err := m.NextKey(reports.ByMember); next != 0 && err == nil {
		active = next
	}
	if active == 0 {
		return nil
	}
	stored := slices.Clone(reports.Stored)
	for _, x := range m.Items {
		stored = append(stored, x.Key)
	}
	var keys []Key
	var retired []encryption.KeyID
	for _, k := range m.Keys {
		inUse := k.ID == m.ActiveKey || slices.Contains(stored, k.ID)
		switch {
		case inUse && k.State == KeyLogged, inUse && m.allHave(k.ID, reports.ByMember):
			k.State = KeyNeeded
		case inUse || !reports.ShardsKnown || slices.Contains(reports.Writing, k.ID): // the key may still be in use, so it keeps its state
		case k.State == KeyNeeded:
			k.State = KeyLogged
		case reports.MembersKnown && !slices.Contains(reports.Logged, k.ID):
			retired = append(retired, k.ID)
			continue
		}
		keys = append(keys, k)
	}
	for _, id := range append(stored, active) { // an import, or a node with an old map, can bring a key back
		if id == 0 || slices.ContainsFunc(keys, func(k Key) bool { return k.ID == id }) {
			continue
		}
		// After a rollback of disks, a shard can use a key whose activation the map has lost. Listing it before
		// it is active again would make it a former key, and so undo the rotation.
		if id != active && m.majorityPrefers(id, reports.ByMember) {
			continue
		}
		keys = append(keys, Key{id, KeyNeeded})
	}
	if active == m.ActiveKey && slices.Equal(keys, m.Keys) {
		return nil
	}
	return []Event{{Kind: KeysChanged, ActiveKey: active, Keys: keys, RetiredKeys: retired}}
}

// majorityPrefers reports whether most full members want the key for new data.
func (m Map) majorityPrefers(id encryption.KeyID, keysByMember map[string][]encryption.KeyID) bool {
	members := fullMembers(m.Members)
	count := 0
	for _, x := range members {
		if m.PreferredKey(keysByMember[x.Name]) == id {
			count++
		}
	}
	return count > len(members)/2
}

// allHave reports whether every full member is known to have the key, as when an abandoned one has been found.
func (m Map) allHave(id encryption.KeyID, keysByMember map[string][]encryption.KeyID) bool {
	return !slices.ContainsFunc(fullMembers(m.Members), func(x Member) bool { return !slices.Contains(keysByMember[x.Name], id) })
}

// Abandoned reports whether an administrator has declared the key lost.
func (m Map) Abandoned(id encryption.KeyID) bool {
	return slices.Contains(m.Keys, Key{id, KeyAbandoned})
}

// AbandonKey returns the events that declare a key lost and drop the items that it encrypts. Every full member
// must be known to lack the key. It is idempotent.
func (m Map) AbandonKey(id encryption.KeyID, keysByMember map[string][]encryption.KeyID) ([]Event, error) {
	i := slices.IndexFunc(m.Keys, func(k Key) bool { return k.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("the cluster does not use key %s; quorumta cluster status lists its keys", id)
	}
	if m.Abandoned(id) {
		return nil, nil
	}
	for _, x := range fullMembers(m.Members) {
		switch ids, alive := keysByMember[x.Name]; {
		case slices.Contains(ids, id):
			return nil, fmt.Errorf("key %s is not lost: %s has it; copy it to the other full nodes", id, x.Name)
		case !alive && !x.Leaving:
			return nil, fmt.Errorf("%s is down and may have key %s; start that node, or remove it with quorumta cluster remove", x.Name, id)
		}
	}
	keys := slices.Clone(m.Keys)
	keys[i].State = KeyAbandoned
	events := []Event{{Kind: KeysChanged, ActiveKey: m.ActiveKey, Keys: keys}}
	for _, x := range m.Items {
		if x.Key == id {
			events = append(events, Event{Kind: ItemDropped, Item: &Item{Name: x.Name, Number: x.Number}})
		}
	}
	return events, nil
}

// CheckKeysRemain returns an error if the named member has a needed key that no other live, staying member has.
func (m Map) CheckKeysRemain(name string, keysByMember map[string][]encryption.KeyID) error {
	for _, id := range m.NeededKeys() {
		remains := slices.ContainsFunc(m.Members, func(x Member) bool {
			return x.Name != name && !x.Leaving && slices.Contains(keysByMember[x.Name], id)
		})
		if !remains && slices.Contains(keysByMember[name], id) {
			return fmt.Errorf("cannot remove %s: no other running node has encryption key %s; give them the key first, or use --force", name, id)
		}
	}
	return nil
}
