package fallback

import (
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// FindByIdempotencyKey returns the ID and the request hash of the stored message with an idempotency key, or nil. The
// cluster knows the key before this queue forgets it.
func (q *Queue) FindByIdempotencyKey(f *intake.Fingerprint) *event.Accepted {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := q.byIdempotencyKey[f.Key()]
	if m == nil {
		return nil
	}
	return &event.Accepted{ID: m.id, Application: event.Application{RequestHash: m.requestHash}}
}

// summary is what the queue knows about a message even while it is parked. It is immutable.
type summary struct {
	id       mail.MessageID
	storedAt time.Time
	// encryptionKey is 0 if the file is not encrypted.
	encryptionKey encryption.KeyID
	// idempotencyKey is zero if the message has none, and requestHash also if that cannot be decrypted.
	idempotencyKey, requestHash event.DedupKey
}

// summarize returns the summary of the message in f.
func (q *Queue) summarize(f *File) summary {
	a := *f.accepted
	s := summary{id: a.ID, storedAt: f.acceptedAt, encryptionKey: a.Encryption.Key, idempotencyKey: a.DedupKey}
	if a.DedupKey != (event.DedupKey{}) {
		_, _ = content.DecryptPrivateFields(q.o.Keys.Ring(), &a) // without the hash, the key decides alone
		s.requestHash = a.Application.RequestHash
	}
	return s
}
