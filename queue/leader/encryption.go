package leader

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"quorumta/internal/encryption"
	"quorumta/queue/batch"
	"quorumta/queue/content"
	"quorumta/queue/event"
)

// minCompressRoundTrip is the round-trip time from which the transport compresses plaintext.
const minCompressRoundTrip = time.Millisecond

// encrypt returns the group as it may enter the log. All content passes through here, whatever has produced it
// (PROTOCOL 66). If this node lacks the active key, nothing is proposed.
func (l *Leader) encrypt(g event.Group) (event.Group, error) {
	if !slices.ContainsFunc(g.Events, content.HasContent) {
		return g, nil
	}
	key, err := l.opt.keys().Active()
	switch {
	case err != nil:
		return g, fmt.Errorf("%w: %w", batch.ErrNotProposed, err)
	case key == nil:
		return g, nil
	}
	compress := l.opt.SpansZones() || l.opt.Shards.RoundTrip(l.shard) >= minCompressRoundTrip
	return l.opt.Crypter.Encrypt(key, g, compress), nil
}

// keys returns the node's encryption keys.
func (o *Options) keys() encryption.Keys {
	if o.Keys == nil {
		return encryption.FixedKeys{}
	}
	return o.Keys
}

// CheckActiveKey returns an error if this node cannot store new content because it lacks a key.
func (l *Leader) CheckActiveKey() error {
	_, err := l.opt.keys().Active()
	return err
}

// LacksKey reports whether the message is encrypted with a key that this node does not have. Such a message must
// be left alone: it is neither damaged nor undeliverable.
func (l *Leader) LacksKey(a *event.Accepted) bool {
	if !a.IsEncrypted() {
		return false
	}
	_, err := l.opt.keys().Ring().Key(a.Encryption.Key)
	return err != nil
}

// openEncrypted implements OpenContent for an encrypted message. Each part is authenticated before it is returned, and is
// fetched from another replica if that fails.
func (l *Leader) openEncrypted(a *event.Accepted) (io.ReadCloser, error) {
	revealed := *a
	key, err := content.DecryptPrivateFields(l.opt.keys().Ring(), &revealed)
	switch {
	case errors.Is(err, encryption.ErrCorrupt):
		return nil, l.holdDamaged(a)
	case err != nil:
		return nil, err
	case a.HasEncryptedPrivateFields(): // the caller has routed it without its header edits
		return nil, fmt.Errorf("message %s must be read again: %w", a.ID, encryption.ErrNoKey)
	}
	load := func(n uint32) (part []byte, err error) {
		decrypts := func(stored []byte) bool {
			part, err = l.opt.Crypter.Decrypt(key, a.ID, n, stored)
			return err == nil
		}
		if _, ok := l.readPart(partRef{a.ID, n}, decrypts); !ok {
			return nil, l.holdDamaged(a)
		}
		return part, nil
	}
	if a.Parts > 0 {
		return content.ConcatParts(a.Parts, load), nil
	}
	whole, err := load(0)
	if err != nil {
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(whole)), nil
}
