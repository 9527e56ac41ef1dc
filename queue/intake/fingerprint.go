package intake

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"slices"
	"strconv"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Fingerprint identifies a submission for deduplication (PROTOCOL 36). It is created before the content
// arrives and is not safe for concurrent use. A nil Fingerprint disables deduplication.
type Fingerprint struct {
	// ownerHash selects the owner shard. It does not depend on the content.
	ownerHash uint64
	sum       hash.Hash // nil if key is already complete
	key       event.DedupKey
	// blindingKey, if set, keeps the stored hash from confirming a guess about encrypted content. A message that is
	// resubmitted after a key rotation is therefore not recognized.
	blindingKey *encryption.Key
	// idempotencyKey marks an idempotency key. Only the owner shard may accept such a message, because the client
	// relies on deduplication.
	idempotencyKey bool
	// inferred is set if equal content is the only sign of a retry. The client may then mean to send the message again.
	inferred bool
	// duplicate is set if the message turned out to be a resubmission.
	duplicate bool
	// absent records the latest lookup that found the key in no shard.
	absent struct {
		at     time.Time
		shards []uint16
	}
}

// NewFingerprint starts the fingerprint of a message from submitter (a user or client) with the Message-ID id. It
// returns nil if id is "", because identical messages may then be distinct. Rejected recipients are excluded,
// so that a resubmission for them counts as new.
func NewFingerprint(submitter string, e *mail.Envelope, id string) *Fingerprint {
	if id == "" {
		return nil
	}
	names := make([]string, len(e.Recipients))
	for i, r := range e.Recipients {
		names[i] = r.Address.String()
	}
	f := &Fingerprint{sum: sha256.New(), inferred: true}
	f.add("message", submitter, e.From.String(), id)
	f.addRecipients(names)
	f.ownerHash = hashPrefix(f.sum)
	return f
}

// RetryFingerprint returns the fingerprint of a message whose client marks its attempts with a secret token. It ignores
// the client and the content, which depend on whether an attempt uses a local socket, the network or a drop directory.
func RetryFingerprint(token string, recipients []mail.Address) *Fingerprint {
	names := make([]string, len(recipients))
	for i, a := range recipients {
		names[i] = a.String()
	}
	f := &Fingerprint{sum: sha256.New()}
	f.add("retry", token)
	f.addRecipients(names)
	f.finish()
	return f
}

// IdempotencyKeyFingerprint returns the fingerprint for a client's idempotency key. It ignores the content.
func IdempotencyKeyFingerprint(submitter, key string) *Fingerprint {
	f := &Fingerprint{sum: sha256.New(), idempotencyKey: true}
	f.add("key", submitter, key)
	f.finish()
	return f
}

// finish completes a fingerprint that does not depend on the content.
func (f *Fingerprint) finish() {
	f.ownerHash = hashPrefix(f.sum)
	f.setKey(event.DedupKey(f.sum.Sum(nil)))
}

// setKey makes key the result of Key.
func (f *Fingerprint) setKey(key event.DedupKey) {
	f.key = key
	f.sum = nil
}

// addRecipients hashes a set of addresses. It modifies names.
func (f *Fingerprint) addRecipients(names []string) {
	slices.Sort(names)
	names = slices.Compact(names)
	f.add(strconv.Itoa(len(names)))
	f.add(names...)
}

// successorKey returns the key of the message that is sent again after the one with the given key and ID has failed.
func successorKey(key event.DedupKey, failed mail.MessageID) event.DedupKey {
	sum := sha256.Sum256(append(key[:], failed...))
	return event.DedupKey(sum[:])
}

// add hashes the strings, each prefixed with its length.
func (f *Fingerprint) add(texts ...string) {
	var length [8]byte
	for _, t := range texts {
		binary.BigEndian.PutUint64(length[:], uint64(len(t)))
		_, _ = f.sum.Write(length[:])
		_, _ = f.sum.Write([]byte(t))
	}
}

// IsDuplicate reports, after Commit, whether the message was a resubmission.
func (f *Fingerprint) IsDuplicate() bool { return f != nil && f.duplicate }

// IsIdempotencyKey reports whether the fingerprint is an idempotency key.
func (f *Fingerprint) IsIdempotencyKey() bool { return f != nil && f.idempotencyKey }

// hashPrefix returns the first 64 bits of the current hash.
func hashPrefix(h hash.Hash) uint64 { return binary.BigEndian.Uint64(h.Sum(nil)) }

// Write hashes content as the client sends it, without our prefix. It never fails.
func (f *Fingerprint) Write(content []byte) (int, error) {
	if f != nil && f.sum != nil {
		_, _ = f.sum.Write(content)
	}
	return len(content), nil
}

// Key returns the deduplication key. Call it after all content has been written.
func (f *Fingerprint) Key() event.DedupKey {
	switch {
	case f == nil:
		return event.DedupKey{}
	case f.sum != nil && f.blindingKey != nil:
		return event.DedupKey(f.blindingKey.KeyedHash(f.sum.Sum(nil)))
	case f.sum != nil:
		return event.DedupKey(f.sum.Sum(nil))
	}
	return f.key
}

// maxLookupAge is how long the former owners of a key need not be asked again.
const maxLookupAge = time.Second

// RecordAbsent records that a lookup, which started at the given time, has found the key in none of the shards.
func (f *Fingerprint) RecordAbsent(shards []uint16, started time.Time) {
	f.absent.shards = slices.Clone(shards)
	f.absent.at = started
}

// IsKnownAbsent reports whether a recent lookup in the same shards has not found the key.
func (f *Fingerprint) IsKnownAbsent(shards []uint16, now time.Time) bool {
	return now.Sub(f.absent.at) < maxLookupAge && slices.Equal(shards, f.absent.shards)
}

// RankOwners sorts the shards by their preference as the fingerprint's owner (rendezvous hashing). All nodes get
// the same order, and few owners change when shards are added or removed.
func (f *Fingerprint) RankOwners(shards []uint16) []uint16 {
	return slices.SortedFunc(slices.Values(shards), func(a, b uint16) int { return cmp.Compare(f.rank(a), f.rank(b)) })
}

// rank hashes the fingerprint with a shard ID, using the SplitMix64 finalizer.
func (f *Fingerprint) rank(shard uint16) uint64 {
	x := f.ownerHash ^ uint64(shard)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
