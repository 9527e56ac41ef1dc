package control

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// maxTokens limits the number of unused join tokens.
const maxTokens = 64

// ErrToken means that a join token is unknown, used or expired.
var ErrToken = errors.New("the join token is unknown, used or expired: create a new one by running quorumta cluster token on a member")

// Join returns the events that add a member, or replace a member's incarnation if the old one is not alive. It
// is idempotent.
func (m Map) Join(member Member, alive func(name string) bool) ([]Event, error) {
	if member.Name == "" || strings.ContainsAny(member.Name, "/ ") || member.Incarnation == "" || member.Address == "" {
		return nil, fmt.Errorf("node %q cannot join: its join request must have a node ID, an address, and a name without slashes or spaces", member.Name)
	}
	if member.MaxFormatVersion < m.FormatVersion {
		return nil, fmt.Errorf("node %s cannot join: its version of quorumta is too old (it supports format version %d, but the cluster uses %d); upgrade the node",
			member.Name, member.MaxFormatVersion, m.FormatVersion)
	}
	if member.Witness && m.FormatVersion == 0 {
		return nil, fmt.Errorf("node %s cannot join as a witness until all initial members have started: %w", member.Name, ErrBootstrapping)
	}
	member.Leaving = false
	for _, other := range m.Members {
		if other.Name != member.Name && other.Address == member.Address {
			return nil, fmt.Errorf("node %s cannot join: %s already has the address %s; to replace that node, run quorumta init --join with --name %s",
				member.Name, other.Name, member.Address, other.Name)
		}
	}
	old, exists := m.Member(member.Name)
	member.Cordoned = old.Cordoned // only an operator changes it
	switch {
	case exists && old == member:
		return nil, nil
	case exists && old.Incarnation == member.Incarnation && old.Leaving:
		return nil, fmt.Errorf("node %s cannot join while it is leaving the cluster; wait until it has left, then join with an empty data directory", member.Name)
	case exists && old.Witness != member.Witness:
		return nil, fmt.Errorf("node %s cannot join: the existing member with this name is %s; remove it first with quorumta cluster remove, or choose another name", member.Name, old.kind())
	case exists && old.Incarnation == member.Incarnation:
		return []Event{{Kind: Announced, Member: &member}}, nil
	case exists && alive(member.Name):
		return nil, fmt.Errorf("node %s cannot join: a member with this name is alive; stop it first, or choose another name", member.Name)
	}
	return []Event{{Kind: Joined, Member: &member}}, nil
}

// Announce returns the event that updates a member's own details, such as its address, version or zone. It
// returns none if they are unchanged.
func (m Map) Announce(member Member) ([]Event, error) {
	old, exists := m.Member(member.Name)
	switch {
	case !exists || old.Incarnation != member.Incarnation:
		return nil, fmt.Errorf("node %s is not a member of this cluster; it may have been removed or replaced", member.RaftID())
	case !member.differs(old):
		return nil, nil
	}
	return []Event{{Kind: Announced, Member: &member}}, nil
}

// differs reports whether m, a member's description of itself, has anything to update in its map entry old.
func (m Member) differs(old Member) bool {
	return m.Address != old.Address || m.Version != old.Version || m.MaxFormatVersion != old.MaxFormatVersion ||
		m.Zone != old.Zone || m.AcceptsNoMail != old.AcceptsNoMail ||
		(old.Issued == 0 && m.Issued != 0) || m.hasRenewedCertificate(old)
}

// hasRenewedCertificate reports whether a member that joined with another incarnation's certificate now has
// one for its own.
func (m Member) hasRenewedCertificate(old Member) bool {
	return m.CertifiedIncarnation == old.Incarnation && old.CertifiedIncarnation != old.Incarnation
}

// NeedsAnnouncement reports whether x is a current member whose details differ from the map, so that it should announce
// them.
func (m Map) NeedsAnnouncement(x Member) bool {
	old, exists := m.Member(x.Name)
	return m.Version != 0 && exists && old.RaftID() == x.RaftID() && x.differs(old)
}

// Remove returns the event that marks a member as leaving. Unless force is set, a majority of the remaining
// members must be alive.
func (m Map) Remove(name string, force bool, alive func(name string) bool) ([]Event, error) {
	x, exists := m.Member(name)
	switch {
	case !exists:
		return nil, fmt.Errorf("cannot remove %s: no such member", name)
	case x.Leaving:
		return nil, nil
	}
	remaining := 0
	live := 0
	fullMemberCount := 0
	for _, other := range m.Members {
		if other.Name == name || other.Leaving {
			continue
		}
		remaining++
		fullMemberCount += len(fullMembers([]Member{other})) // 1 unless it is a witness
		if alive(other.Name) {
			live++
		}
	}
	switch {
	case remaining == 0:
		return nil, fmt.Errorf("cannot remove %s: it is the last member", name)
	case fullMemberCount == 0:
		return nil, fmt.Errorf("cannot remove %s: it is the last full node, and witnesses cannot hold the queue; add another full node first", name)
	case !force && 2*live <= remaining:
		return nil, fmt.Errorf("cannot remove %s: %d members would remain, but only %d of them are alive, which is not a majority; start the others first, or use --force", name, remaining, live)
	}
	return []Event{{Kind: Leaving, Name: name}}, nil
}

// SetShardCount returns the event that sets how many shards accept new mail; 0 means one per member.
func (m Map) SetShardCount(shards int) ([]Event, error) {
	if shards < 0 || shards > int(LastShard) {
		return nil, fmt.Errorf("invalid number of shards %d: use 1 to %d, or 0 for one per member", shards, LastShard)
	}
	if shards == m.WantShards {
		return nil, nil
	}
	return []Event{{Kind: ShardCountSet, Count: shards}}, nil
}

// RaiseReplicas returns the event that raises the number of replicas per shard. Next then adds them one by one.
func (m Map) RaiseReplicas(count int) ([]Event, error) {
	switch {
	case count == m.Replication:
		return nil, nil
	case count < m.Replication:
		return nil, fmt.Errorf("the number of replicas is %d, and can only be raised", m.Replication)
	case count != 3 && count != 5:
		return nil, fmt.Errorf("invalid number of replicas %d: use 3 or 5", count)
	}
	return []Event{{Kind: ReplicasRaised, Count: count}}, nil
}

// Upgrade returns the event that raises the format version to the given one, or, if that is 0, to the newest one that
// all members support. Older binaries cannot be members afterward.
func (m Map) Upgrade(version int) ([]Event, error) {
	if version == 0 {
		version = lowestFormatVersion(m.Members)
	}
	if version <= m.FormatVersion {
		return nil, nil
	}
	return []Event{{Kind: Upgraded, Count: version}}, nil
}

// Skip returns the event that makes all replicas of a shard skip an entry. stopped maps member names to the
// entry at which their replica has stopped. Unless force is set, one must have stopped at this entry, because
// skipping a valid entry loses mail.
func (m Map) Skip(shard ShardID, index uint64, force bool, stopped map[string]uint64) ([]Event, error) {
	if _, exists := m.Shard(shard); !exists || shard == 0 {
		return nil, fmt.Errorf("there is no shard %d; quorumta cluster status lists the shards", shard)
	}
	if m.Skipped(shard, index) {
		return nil, nil
	}
	var descriptions []string
	maySkip := force
	for _, name := range slices.Sorted(maps.Keys(stopped)) {
		descriptions = append(descriptions, fmt.Sprintf("%s at entry %d", name, stopped[name]))
		maySkip = maySkip || stopped[name] == index
	}
	switch {
	case !maySkip && len(descriptions) == 0:
		return nil, fmt.Errorf("there is nothing to skip: no reachable replica of shard %d is stuck at a Raft log entry; to skip entry %d anyway, use --force", shard, index)
	case !maySkip:
		return nil, fmt.Errorf("no replica of shard %d has stopped at entry %d (stopped: %s); to skip entry %d anyway, use --force",
			shard, index, strings.Join(descriptions, ", "), index)
	}
	return []Event{{Kind: Skipped, Shard: shard, Index: index}}, nil
}

// CreateToken returns the events that add a join token and remove expired ones. It is idempotent.
func (m Map) CreateToken(secret []byte, now, expires time.Time) ([]Event, error) {
	hash := hashOf(secret)
	if slices.ContainsFunc(m.Tokens, func(t Token) bool { return bytes.Equal(t.Hash, hash) }) {
		return nil, nil // a retry after a lost response
	}
	events := m.expiredTokenEvents(now)
	if len(m.Tokens)-len(events) >= maxTokens {
		return nil, fmt.Errorf("too many unused join tokens (%d): wait for some to expire", maxTokens)
	}
	return append(events, Event{Kind: TokenCreated, Token: &Token{hash, expires}}), nil
}

// Redeem returns the events that add a member, as Join does, and consume its join token.
func (m Map) Redeem(secret []byte, now time.Time, member Member, alive func(name string) bool) ([]Event, error) {
	i := m.findToken(secret, now)
	if i < 0 {
		return nil, ErrToken
	}
	joined, err := m.Join(member, alive)
	if err != nil {
		return nil, err
	}
	return append(joined, Event{Kind: TokenRemoved, Token: &m.Tokens[i]}), nil
}

// HasToken reports whether secret is that of a join token that has not expired.
func (m Map) HasToken(secret []byte, now time.Time) bool { return m.findToken(secret, now) >= 0 }

// findToken returns the index of the unexpired join token with this secret, or -1.
func (m Map) findToken(secret []byte, now time.Time) int {
	hash := hashOf(secret)
	return slices.IndexFunc(m.Tokens, func(t Token) bool { return bytes.Equal(t.Hash, hash) && now.Before(t.Expires) })
}

// expiredTokenEvents returns a TokenRemoved event for each expired join token.
func (m Map) expiredTokenEvents(now time.Time) (events []Event) {
	for i := range m.Tokens {
		if !now.Before(m.Tokens[i].Expires) {
			events = append(events, Event{Kind: TokenRemoved, Token: &m.Tokens[i]})
		}
	}
	return events
}

// hashOf returns the SHA-256 of its argument.
func hashOf(secret []byte) []byte {
	sum := sha256.Sum256(secret)
	return sum[:]
}
