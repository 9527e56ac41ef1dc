package control

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/encryption"
)

// Kind is the type of an Event. The meaning of a kind never changes.
type Kind string

// The kinds, and the fields of Event that each one uses.
const (
	Bootstrapped   Kind = "founded"    // Map: the initial map
	Joined         Kind = "joined"     // Member: a new member or a new incarnation
	Announced      Kind = "announced"  // Member: its updated details
	Leaving        Kind = "leaving"    // Name
	Left           Kind = "left"       // Name
	ShardOpened    Kind = "opened"     // Shard, Replicas: a new shard
	Assigned       Kind = "assigned"   // Shard, Replicas
	Retired        Kind = "retired"    // Shard: accepts no new mail
	Revived        Kind = "revived"    // Shard: accepts new mail again
	Sealed         Kind = "sealed"     // Shard: accepts no more proposals
	Unsealed       Kind = "unsealed"   // Shard: the seal is lifted
	ShardClosed    Kind = "closed"     // Shard: is deleted
	ShardCountSet  Kind = "counted"    // Count: how many shards accept new mail
	TokenCreated   Kind = "token_made" // Token
	TokenRemoved   Kind = "token_gone" // Token: used or expired
	Upgraded       Kind = "upgraded"   // Count: the format version
	Skipped        Kind = "skipped"    // Shard, Index
	Granted        Kind = "granted"    // Access
	Revoked        Kind = "revoked"    // Access; without a hash, init's admin certificates issued before GrantedAt
	AuthoritiesSet Kind = "trusted"    // Authorities: the new set
	ItemStored     Kind = "kept"       // Item, Content
	ItemDropped    Kind = "dropped"    // Item: its number

	KeysChanged Kind = "keyed"       // ActiveKey, Keys: their new values; RetiredKeys: additions
	Reencrypted Kind = "reencrypted" // Item: its number, new key and Private; Content

	Cordoned       Kind = "cordoned"        // Name
	Uncordoned     Kind = "uncordoned"      // Name
	ReplicasRaised Kind = "replicas_raised" // Count: the number of replicas per shard
)

// Event is one change to the cluster map.
type Event struct {
	Kind     Kind     `json:"kind"`
	Shard    ShardID  `json:"shard,omitempty"`
	Index    uint64   `json:"index,omitempty"`
	Count    int      `json:"count,omitempty"`
	Name     string   `json:"name,omitempty"`
	Replicas []string `json:"replicas,omitempty"`
	Member   *Member  `json:"member,omitempty"`
	Token    *Token   `json:"token,omitempty"`
	Map      *Map     `json:"map,omitempty"`

	Access      *Access  `json:"access,omitempty"`
	Authorities [][]byte `json:"authorities,omitempty"`

	Item    *Item  `json:"item,omitempty"`
	Content []byte `json:"content,omitempty"`

	ActiveKey   encryption.KeyID   `json:"active_key,omitempty"`
	Keys        []Key              `json:"keys,omitempty"`
	RetiredKeys []encryption.KeyID `json:"retired_keys,omitempty"`
}

// Change is a log entry of the control group. Its events are applied or rejected together.
type Change struct {
	// Base is the version of the map on which the events were decided.
	Base   uint64    `json:"base"`
	Time   time.Time `json:"time"`
	Events []Event   `json:"events"`
}

var (
	// ErrStaleMap means that the map has changed since the decision, which must be made again.
	ErrStaleMap = errors.New("another operation changed the cluster map (membership and shard placement) at the same time; try again")
	// ErrUnknownChange means that a newer version wrote the change. The replica must stop.
	ErrUnknownChange = errors.New("the cluster's membership or settings were changed in a way that this version does not support; upgrade quorumta on this node")
	// errInconsistent means that an event is invalid for the map on which it claims to be based.
	errInconsistent = errors.New("the requested change conflicts with the current cluster map (membership and shard placement)")
)

// Encode returns the change as a log entry.
func (c Change) Encode() ([]byte, error) { return json.Marshal(c) }

// DecodeChange parses a log entry. Any error wraps ErrUnknownChange.
func DecodeChange(entry []byte) (c Change, err error) {
	d := json.NewDecoder(bytes.NewReader(entry))
	d.DisallowUnknownFields()
	if err := d.Decode(&c); err != nil {
		return c, fmt.Errorf("%w (%w)", ErrUnknownChange, err)
	}
	return c, nil
}

// Apply returns the map after the change at the given index of the control group's log. On error it returns
// the map unchanged. After ErrUnknownChange the caller must stop; any other error, such as ErrStaleMap, only rejects
// the change.
func (m Map) Apply(index uint64, c Change) (Map, error) {
	if c.Base != m.Version {
		return m, ErrStaleMap
	}
	next := m.clone()
	for _, e := range c.Events {
		if err := next.applyEvent(e, index); err != nil {
			return m, err
		}
	}
	next.Version = index
	return next, nil
}

// applyEvent applies one event to the map in place. index is that of its log entry.
func (m *Map) applyEvent(e Event, index uint64) error {
	if m.Version == 0 && e.Kind != Bootstrapped {
		return errInconsistent
	}
	switch e.Kind {
	case Bootstrapped:
		if m.Version != 0 || e.Map == nil || e.Map.Version != 0 {
			return errInconsistent
		}
		*m = e.Map.clone()
		return nil
	case Joined, Announced, Leaving, Left, Cordoned, Uncordoned:
		return m.applyMember(e)
	case ShardOpened:
		return m.applyShardOpened(e)
	case Assigned, Retired, Revived, Sealed, Unsealed, ShardClosed, Skipped:
		return m.applyShard(e, index)
	case ShardCountSet:
		m.WantShards = e.Count
	case ReplicasRaised:
		m.Replication = e.Count
	case Upgraded:
		m.FormatVersion = max(m.FormatVersion, e.Count)
	case TokenCreated, TokenRemoved:
		return m.applyToken(e)
	case Granted, Revoked:
		return m.applyAccess(e)
	case AuthoritiesSet:
		m.Authorities = e.Authorities
	case ItemStored, ItemDropped, Reencrypted:
		return m.applyItem(e, index)
	case KeysChanged:
		m.applyKeysChanged(e)
	default:
		return fmt.Errorf("%w (type of change: %q)", ErrUnknownChange, e.Kind)
	}
	return nil
}

// applyMember applies an event about one member.
func (m *Map) applyMember(e Event) error {
	name := e.Name
	if e.Member != nil {
		name = e.Member.Name
	}
	i, exists := slices.BinarySearchFunc(m.Members, name, func(x Member, name string) int { return strings.Compare(x.Name, name) })
	switch {
	case e.Kind == Joined && e.Member != nil && !exists:
		m.Members = slices.Insert(m.Members, i, *e.Member)
	case e.Kind == Joined && e.Member != nil:
		m.Members[i] = *e.Member
	case !exists:
		return errInconsistent
	case e.Kind == Announced && e.Member != nil:
		x := &m.Members[i]
		x.Address = e.Member.Address
		x.Version = e.Member.Version
		x.MaxFormatVersion = e.Member.MaxFormatVersion
		x.Zone = e.Member.Zone
		x.AcceptsNoMail = e.Member.AcceptsNoMail
		if x.Issued == 0 || e.Member.hasRenewedCertificate(*x) {
			x.CertifiedIncarnation = e.Member.CertifiedIncarnation
			x.Issued = e.Member.Issued
		}
	case e.Kind == Leaving:
		m.Members[i].Leaving = true
	case e.Kind == Cordoned, e.Kind == Uncordoned:
		m.Members[i].Cordoned = e.Kind == Cordoned
	case e.Kind == Left:
		m.Members = slices.Delete(m.Members, i, i+1)
	default:
		return errInconsistent
	}
	return nil
}

// applyShardOpened adds the shard that a ShardOpened event creates.
func (m *Map) applyShardOpened(e Event) error {
	if e.Shard != m.NextShardID || e.Shard > LastShard || len(e.Replicas) == 0 {
		return errInconsistent
	}
	m.Shards = append(m.Shards, Shard{ID: e.Shard, Replicas: e.Replicas, InitialReplicas: e.Replicas})
	m.NextShardID++
	return nil
}

// applyShard applies an event about an existing shard.
func (m *Map) applyShard(e Event, index uint64) error {
	s := m.shard(e.Shard)
	if s == nil || (e.Shard == 0 && e.Kind != Assigned) {
		return errInconsistent
	}
	switch e.Kind {
	case Assigned:
		if len(e.Replicas) == 0 {
			return errInconsistent
		}
		s.Replicas = e.Replicas
	case Retired:
		s.Retiring = true
	case Revived:
		s.Retiring = false
		s.SealedVersion = 0
	case Sealed:
		s.SealedVersion = index
	case Unsealed:
		s.SealedVersion = 0
	case ShardClosed:
		m.Shards = slices.DeleteFunc(m.Shards, func(s Shard) bool { return s.ID == e.Shard })
		m.Skips = slices.DeleteFunc(m.Skips, func(s Skip) bool { return s.Shard == e.Shard })
	case Skipped:
		if !m.Skipped(e.Shard, e.Index) {
			m.Skips = append(m.Skips, Skip{e.Shard, e.Index})
		}
	}
	return nil
}

// applyToken applies a TokenCreated or TokenRemoved event.
func (m *Map) applyToken(e Event) error {
	if e.Token == nil {
		return errInconsistent
	}
	i := slices.IndexFunc(m.Tokens, func(t Token) bool { return bytes.Equal(t.Hash, e.Token.Hash) })
	switch {
	case e.Kind == TokenCreated && i < 0:
		m.Tokens = append(m.Tokens, *e.Token)
	case e.Kind == TokenRemoved && i >= 0:
		m.Tokens = slices.Delete(m.Tokens, i, i+1)
	default:
		return errInconsistent
	}
	return nil
}
