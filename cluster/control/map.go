package control

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/encryption"
)

// ShardID identifies a Raft group. 0 is the control group, and shards start at 1.
type ShardID = uint16

const (
	// LastShard is the highest shard ID that fits into the 12 bits reserved in a message ID.
	LastShard ShardID = 4095
	// DefaultReplication is the default number of replicas per shard.
	DefaultReplication = 3
	// controlReplicas is the maximum number of replicas of the control group.
	controlReplicas = 5
)

// Map is the cluster map: the membership and placement on which the members agree. The zero value describes a
// cluster that has not been bootstrapped.
type Map struct {
	// Version is the index of the control group's log entry that produced the map, or 0.
	Version uint64 `json:"version"`
	// Members is sorted by name.
	Members []Member `json:"members"`
	// Control describes the control group, whose ID is 0.
	Control Shard `json:"control"`
	// Shards is sorted by ID.
	Shards []Shard `json:"shards"`
	// NextShardID is the ID of the next new shard.
	NextShardID ShardID `json:"next"`
	// Replication is the number of replicas per shard, given enough members. An even number is rounded down.
	Replication int `json:"replication"`
	// WantShards is how many shards should accept new mail; 0 means one per member.
	WantShards int `json:"want_shards"`
	// Tokens lists the unused join tokens.
	Tokens []Token `json:"tokens,omitempty"`
	// FormatVersion is the newest format version that may be written. It starts as the newest that all initial members
	// support. While it is 0, that is unknown.
	FormatVersion int `json:"level"`
	// Skips lists the entries that no replica applies (PROTOCOL 22).
	Skips []Skip `json:"skips,omitempty"`
	// Access lists the administrators' permissions.
	Access []Access `json:"access,omitempty"`
	// InitialAdminCutoff is the earliest issue time, in Unix seconds, at which a FirstAdministrator certificate is still
	// accepted; 0 accepts all.
	InitialAdminCutoff int64 `json:"initial,omitempty"`
	// Authorities holds the DER certificates of the trusted CAs, newest last. There are several during a
	// rotation. If it is empty, members trust their configured CA.
	Authorities [][]byte `json:"authorities,omitempty"`
	// Items lists the stored cluster objects, newest last.
	Items []Item `json:"items,omitempty"`
	// ActiveKey is the key that encrypts new data, or 0 if encryption is off. Keys lists all keys that the cluster's
	// data may use, oldest first (PROTOCOL 67).
	ActiveKey encryption.KeyID `json:"active_key,omitempty"`
	Keys      []Key            `json:"keys,omitempty"`
	// RetiredKeys lists the keys that have left Keys, oldest first.
	RetiredKeys []encryption.KeyID `json:"retired_keys,omitempty"`
	// AwaitsKey is set if the cluster was bootstrapped for encryption and has no active key yet.
	AwaitsKey bool `json:"awaits_key,omitempty"`
}

// Member is a node of the cluster.
type Member struct {
	Name string `json:"name"`
	// Incarnation distinguishes the node from earlier nodes with the same name.
	Incarnation string `json:"incarnation"`
	// Address is its cluster port, host:port.
	Address string `json:"address"`
	// Version is the version of its binary, and MaxFormatVersion the newest format version that it supports.
	Version          string `json:"version"`
	MaxFormatVersion int    `json:"level"`
	// Leaving is set while its replicas move away. It is dropped when it has none left.
	Leaving bool `json:"leaving,omitempty"`
	// CertifiedIncarnation and Issued describe the certificate with which this incarnation joined: the incarnation that
	// it names, and its issue time in Unix seconds, or 0 if unknown.
	CertifiedIncarnation string `json:"certified,omitempty"`
	Issued               int64  `json:"issued,omitempty"`
	// Zone names its failure zone, whose members may fail together. It may be empty.
	Zone string `json:"zone,omitempty"`
	// AcceptsNoMail is set if it accepts no mail from clients.
	AcceptsNoMail bool `json:"quiet,omitempty"`
	// Witness is set if it votes and stores recent log entries, but holds no queue (PROTOCOL 48).
	Witness bool `json:"witness,omitempty"`
	// Cordoned is set if an operator has excluded it from leading and delivering. It still votes, and leads a
	// shard that has no other candidate.
	Cordoned bool `json:"cordoned,omitempty"`
}

// RaftID returns the member's ID in Raft configurations, name/incarnation.
func (m Member) RaftID() string { return m.Name + "/" + m.Incarnation }

// NameOf returns the node name in a Raft ID.
func NameOf(raftID string) string {
	name, _, _ := strings.Cut(raftID, "/")
	return name
}

// Shard describes a Raft group and the desired placement of its replicas.
type Shard struct {
	ID ShardID `json:"id"`
	// Replicas lists Raft IDs, sorted.
	Replicas []string `json:"replicas"`
	// InitialReplicas lists the Raft IDs of the initial configuration. Only they write it, when they first open the
	// shard.
	InitialReplicas []string `json:"founders"`
	// Retiring is set if the shard accepts no new mail.
	Retiring bool `json:"retiring,omitempty"`
	// SealedVersion is the map version from which the shard accepts no proposals, because its leader has reported it
	// empty. It is 0 if the shard is not sealed.
	SealedVersion uint64 `json:"sealed,omitempty"`
}

// Token is a join token, which admits one node.
type Token struct {
	// Hash is the SHA-256 of the secret.
	Hash    []byte    `json:"hash"`
	Expires time.Time `json:"expires"`
}

// Skip identifies a log entry that no replica applies.
type Skip struct {
	Shard ShardID `json:"shard"`
	Index uint64  `json:"index"`
}

// Bootstrap returns the initial map of a new cluster, with its shards spread evenly over the members. If shards is
// 0, there is one per member. A member's MaxFormatVersion is 0 if unknown.
func Bootstrap(members []Member, replication, shards int) Map {
	m := Map{Members: slices.Clone(members), Replication: replication, WantShards: shards, NextShardID: 1}
	slices.SortFunc(m.Members, byName)
	for i, x := range m.Members {
		// The members announce their other details later, so that all of them derive the same first map.
		m.Members[i] = Member{Name: x.Name, Incarnation: x.Incarnation, Address: x.Address, Version: x.Version, MaxFormatVersion: x.MaxFormatVersion}
	}
	m.FormatVersion = lowestFormatVersion(m.Members)
	if m.Replication == 0 {
		m.Replication = DefaultReplication
	}
	if shards == 0 {
		shards = len(members)
	}
	ring := func(from, count int) (ids []string) {
		for i := range count {
			ids = append(ids, m.Members[(from+i)%len(members)].RaftID())
		}
		return slices.Sorted(slices.Values(ids))
	}
	all := ring(0, replicaCount(controlReplicas, len(members), len(members)))
	m.Control = Shard{Replicas: all, InitialReplicas: all}
	for i := range shards {
		ids := ring(i, replicaCount(m.Replication, len(members), len(members)))
		m.Shards = append(m.Shards, Shard{ID: m.NextShardID, Replicas: ids, InitialReplicas: ids})
		m.NextShardID++
	}
	return m
}

// replicaCount returns how many replicas a group should have: the largest odd number that exceeds neither
// limit nor members. If only two are possible, a second replica is not added, because either failure would
// stop the group, but a group that has two keeps both.
func replicaCount(limit, members, current int) int {
	n := min(limit, members)
	if n == 2 && current >= 2 {
		return 2
	}
	if n%2 == 0 {
		n--
	}
	return max(n, 1)
}

// lowestFormatVersion returns the newest format version that all members support, or 0 if one has not reported it.
func lowestFormatVersion(members []Member) int {
	if len(members) == 0 {
		return 0
	}
	return slices.MinFunc(members, func(a, b Member) int { return a.MaxFormatVersion - b.MaxFormatVersion }).MaxFormatVersion
}

// byName orders members by name.
func byName(a, b Member) int { return strings.Compare(a.Name, b.Name) }

// Member returns the member with the given name.
func (m Map) Member(name string) (Member, bool) {
	i, ok := slices.BinarySearchFunc(m.Members, name, func(x Member, name string) int { return strings.Compare(x.Name, name) })
	if !ok {
		return Member{}, false
	}
	return m.Members[i], true
}

// Cordoned reports whether the named member is cordoned.
func (m Map) Cordoned(name string) bool {
	x, _ := m.Member(name)
	return x.Cordoned
}

// IsCurrentIncarnation reports whether the Raft ID belongs to a member's current incarnation.
func (m Map) IsCurrentIncarnation(raftID string) bool {
	x, ok := m.Member(NameOf(raftID))
	return ok && x.RaftID() == raftID
}

// Shard returns the shard with the given ID; 0 is the control group.
func (m Map) Shard(id ShardID) (Shard, bool) {
	if id == 0 {
		return m.Control, len(m.Control.Replicas) > 0
	}
	if s := m.shard(id); s != nil {
		return *s, true
	}
	return Shard{}, false
}

// shard returns a pointer to the shard within the map, or nil if there is none.
func (m *Map) shard(id ShardID) *Shard {
	if id == 0 {
		return &m.Control
	}
	i, ok := slices.BinarySearchFunc(m.Shards, id, func(s Shard, id ShardID) int { return int(s.ID) - int(id) })
	if !ok {
		return nil
	}
	return &m.Shards[i]
}

// Groups returns the control group, if it exists, followed by the shards.
func (m Map) Groups() []Shard {
	if len(m.Control.Replicas) == 0 {
		return m.Shards
	}
	return append([]Shard{m.Control}, m.Shards...)
}

// Addresses returns the members' cluster addresses by name.
func (m Map) Addresses() map[string]string {
	all := make(map[string]string, len(m.Members))
	for _, x := range m.Members {
		all[x.Name] = x.Address
	}
	return all
}

// Skipped reports whether replicas must skip the entry.
func (m Map) Skipped(shard ShardID, index uint64) bool {
	return slices.Contains(m.Skips, Skip{shard, index})
}

// clone returns a copy that can be modified. The slices that it still shares with m are only ever replaced,
// never modified.
func (m Map) clone() Map {
	m.Members = slices.Clone(m.Members)
	m.Shards = slices.Clone(m.Shards)
	m.Tokens = slices.Clone(m.Tokens)
	m.Skips = slices.Clone(m.Skips)
	m.Access = slices.Clone(m.Access)
	m.Items = slices.Clone(m.Items)
	return m
}

// Encode returns the map as JSON. Equal maps give identical bytes.
func (m Map) Encode() []byte {
	text, err := json.Marshal(m)
	if err != nil {
		panic("internal error: cannot encode the cluster map: " + err.Error())
	}
	return text
}

// DecodeMap parses the output of Encode.
func DecodeMap(text []byte) (m Map, err error) {
	if err := json.Unmarshal(text, &m); err != nil {
		return m, fmt.Errorf("cannot decode the cluster map (membership and shard placement): %w", err)
	}
	return m, nil
}
