package queue

import (
	"context"
	"sync"
	"time"

	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/internal/encryption"
	"quorumta/internal/timeutil"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// SecretEntryPrefix starts the keys of the shared entries that hold secrets, which are those of webhooks. Write
// them with SetSecretEntry, and read them with DecryptEntry.
const SecretEntryPrefix = "webhook/"

// reencryptInterval is how often a leader looks for secret entries that do not have the active key.
const reencryptInterval = 2 * time.Second

// SetSecretEntry is SetEntry for a secret that does not expire. With encryption on, it is stored encrypted, and not at all
// if this node lacks a needed key.
func (q *Queue) SetSecretEntry(ctx context.Context, key, value string) error {
	active, err := q.o.Keys.Active()
	if err != nil {
		return err
	}
	if active != nil {
		value = encryptEntry(active, key, value)
	}
	return q.SetEntry(ctx, key, value, time.Time{})
}

// encryptEntry returns the encrypted value of the entry with the given key.
func encryptEntry(encryptionKey *encryption.Key, key, value string) string {
	return string(encryptionKey.Seal("note "+key, []byte(value)))
}

// DecryptEntry returns the value that SetSecretEntry has stored in an entry. It fails with encryption.ErrNoKey or
// encryption.ErrCorrupt.
func (q *Queue) DecryptEntry(n state.Entry) (string, error) {
	if entryKeyID(n) == 0 {
		return n.Value, nil
	}
	value, err := q.o.Keys.Ring().Open("note "+n.Key, []byte(n.Value))
	return string(value), err
}

// entryKeyID returns the key with which an entry is encrypted, or 0.
func entryKeyID(n state.Entry) encryption.KeyID {
	id, _ := encryption.SealingKeyID([]byte(n.Value))
	return id
}

// reencryptSecrets moves the secret entries of the shards that this node leads to the active key, until ctx ends.
func (q *Queue) reencryptSecrets(ctx context.Context) {
	for timeutil.Sleep(ctx, reencryptInterval) {
		active, _ := q.o.Keys.Active() // without a key, this node hands over its shards
		if active == nil {
			continue
		}
		for _, shard := range q.HostedShards() {
			if _, isLeader := q.members.Term(shard); isLeader {
				q.reencryptShard(ctx, shard, active)
			}
		}
	}
}

// reencryptShard tries once to move each secret entry of a shard to the active key.
func (q *Queue) reencryptShard(ctx context.Context, shard uint16, active *encryption.Key) {
	var outdated []state.Entry
	_ = q.shards.View(shard, func(r state.Reader) { // it fails only without a replica
		state.EachEntry(r, SecretEntryPrefix, func(n state.Entry) bool {
			if entryKeyID(n) != active.ID() {
				outdated = append(outdated, n)
			}
			return true
		})
	})
	for _, n := range outdated {
		if value, err := q.DecryptEntry(n); err == nil {
			q.kv.Rewrite(ctx, shard, n, encryptEntry(active, n.Key, value))
		}
	}
}

// CountKeys counts the shard's messages with content and its secret entries by key.
// It implements cluster.Machine.
func (s *shard) CountKeys(view group.View) health.KeyCounts {
	counts := health.KeyCounts{Messages: map[encryption.KeyID]uint64{}, Secrets: map[encryption.KeyID]uint64{}}
	for _, use := range state.KeysInUse(view) {
		counts.Messages[use.Key] = use.Queued + use.Retained + use.Uploads
	}
	if unencrypted := s.unencrypted.get(view); unencrypted > 0 {
		counts.Messages[0] = unencrypted
	}
	state.EachEntry(view, SecretEntryPrefix, func(n state.Entry) bool {
		counts.Secrets[entryKeyID(n)]++
		return true
	})
	return counts
}

// SecretPrefix implements cluster.Machine.
func (s *shard) SecretPrefix() []byte { return append([]byte{keys.Entry}, SecretEntryPrefix...) }

// rowsPerCount is how many rows a call of CountKeys may scan on average.
const rowsPerCount = 10_000

// unencryptedCount caches the number of a shard's unencrypted messages, which takes a scan. With encryption on, that
// number only falls, so an old result errs on the safe side. It is safe for concurrent use.
type unencryptedCount struct {
	mu       sync.Mutex
	messages uint64
	// reusesLeft is how many more calls get the cached result.
	reusesLeft uint64
}

// get returns the number of unencrypted messages in r, or in a recent state of the same shard.
func (c *unencryptedCount) get(r state.Reader) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reusesLeft > 0 {
		c.reusesLeft--
		return c.messages
	}
	var rows uint64
	c.messages, rows = state.CountUnencrypted(r)
	c.reusesLeft = rows / rowsPerCount
	return c.messages
}
