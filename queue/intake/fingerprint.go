package intake

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Fingerprint tells what a client submits again from what is new (PROTOCOL 36). It is made
// before the content comes, grows with it, and belongs to one goroutine. nil is that of mail
// of which nobody asks whether it was here before.
type Fingerprint struct {
	// home leads all tries to the same shard. It is known before the content.
	home uint64
	sum  hash.Hash // nil: the key is whole
	key  event.Key
	// named: the key is the client's own. No other shard takes its message than the one that
	// knows it then, for a second copy is what the client has the key against.
	named bool
	// repeated: the message was here before.
	repeated bool
}

// NewFingerprint begins that of a message. who is the login, or the client; id is the
// Message-ID, without which two messages may be alike and still be two: then it is nil.
// Recipients that were refused have no part in it: who submits again for others wants them
// served.
func NewFingerprint(who string, e *mail.Envelope, id string) *Fingerprint {
	if id == "" {
		return nil
	}
	names := make([]string, len(e.Recipients))
	for i, r := range e.Recipients {
		names[i] = r.Address.String()
	}
	slices.SortFunc(names, strings.Compare)
	f := &Fingerprint{sum: sha256.New()}
	names = slices.Compact(names)
	f.add("message", who, e.From.String(), id, strconv.Itoa(len(names)))
	f.add(names...)
	f.home = number(f.sum)
	return f
}

// NamedFingerprint is for a client that says itself what is the same, by a key of its own. What
// is written to it does not count.
func NamedFingerprint(who, key string) *Fingerprint {
	f := &Fingerprint{sum: sha256.New(), named: true}
	f.add("key", who, key)
	f.home, f.key, f.sum = number(f.sum), event.Key(f.sum.Sum(nil)), nil
	return f
}

// add adds texts and where they end.
func (f *Fingerprint) add(texts ...string) {
	var length [8]byte
	for _, t := range texts {
		binary.BigEndian.PutUint64(length[:], uint64(len(t)))
		_, _ = f.sum.Write(length[:])
		_, _ = f.sum.Write([]byte(t))
	}
}

// Repeated reports, once the message was committed, whether it was here before.
func (f *Fingerprint) Repeated() bool { return f != nil && f.repeated }

// Named reports whether the client has said the key itself.
func (f *Fingerprint) Named() bool { return f != nil && f.named }

func number(h hash.Hash) uint64 { return binary.BigEndian.Uint64(h.Sum(nil)) }

// Write adds content as the client sends it, without what is put before it. It never fails.
func (f *Fingerprint) Write(content []byte) (int, error) {
	if f != nil && f.sum != nil {
		_, _ = f.sum.Write(content)
	}
	return len(content), nil
}

// Key is what the message is known by, once all content was written.
func (f *Fingerprint) Key() event.Key {
	switch {
	case f == nil:
		return event.Key{}
	case f.sum != nil:
		return event.Key(f.sum.Sum(nil))
	}
	return f.key
}

// Homes puts the shards into the order in which they are to know the message: each node has the
// same, and most messages keep their first when a shard comes or goes.
func (f *Fingerprint) Homes(shards []uint16) []uint16 {
	return slices.SortedFunc(slices.Values(shards), func(a, b uint16) int { return cmp.Compare(f.rank(a), f.rank(b)) })
}

// rank is a hash of the fingerprint and a shard: SplitMix64's last steps.
func (f *Fingerprint) rank(shard uint16) uint64 {
	x := f.home ^ uint64(shard)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
