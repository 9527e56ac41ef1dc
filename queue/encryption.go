package queue

import (
	"fmt"

	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
	"quorumta/mail"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// activeKey returns the key for new content, or nil if encryption is off. The error is an ErrUnavailable.
func (q *Queue) activeKey() (*encryption.Key, error) {
	key, err := q.o.Keys.Active()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", intake.ErrUnavailable, err)
	}
	return key, nil
}

// spansZones reports whether any member is in another zone than this node.
func (q *Queue) spansZones() bool {
	members := q.node.Map().Members
	for i := range members {
		if members[i].Zone != members[0].Zone {
			return true
		}
	}
	return false
}

// decryptPrivateFields restores the private fields of a message, which may be nil, and of the Accepted in its history. They stay
// concealed if this node lacks the key, so that the rest can still be shown.
func (q *Queue) decryptPrivateFields(m *state.Message, history []state.Record) {
	if m != nil {
		_, _ = content.DecryptPrivateFields(q.o.Keys.Ring(), &m.Accepted)
	}
	if len(history) == 0 {
		return
	}
	if stored, ok := history[0].Event.(*event.Accepted); ok && stored.HasEncryptedPrivateFields() {
		a := *stored
		_, _ = content.DecryptPrivateFields(q.o.Keys.Ring(), &a)
		history[0].Event = &a
	}
}

// contentKey returns the key of a message that Show or EachHistory has returned, or nil if it is not encrypted. It
// fails with ErrRefused if the key is missing, and with ErrDamaged if the message does not authenticate.
func (q *Queue) contentKey(a *event.Accepted) (*encryption.Key, error) {
	if !a.IsEncrypted() {
		return nil, nil
	}
	key, err := q.o.Keys.Ring().Key(a.Encryption.Key)
	switch {
	case err != nil:
		return nil, errutil.Mark(fmt.Errorf("cannot decrypt message %s on node %s: %w", a.ID, q.self.Node, err), ErrRefused)
	case a.HasEncryptedPrivateFields():
		return nil, fmt.Errorf("cannot decrypt message %s: %w", a.ID, leader.ErrDamaged)
	}
	return key, nil
}

// DecryptImport turns a BodyPart or Accepted from another data directory, where the message had the ID original,
// into the plaintext that ImportPart and Import need. It fails with encryption.ErrNoKey or encryption.ErrCorrupt.
func (q *Queue) DecryptImport(original mail.MessageID, ev event.Event) error {
	switch e := ev.(type) {
	case *event.BodyPart:
		if e.KeyID == 0 {
			return nil
		}
		key, err := q.o.Keys.Ring().Key(e.KeyID)
		if err == nil {
			e.Content, err = q.crypter.Decrypt(key, original, e.N, e.Content)
		}
		e.KeyID = 0
		e.Size = 0
		return err
	case *event.Accepted:
		e.ID = original
		key, err := content.DecryptPrivateFields(q.o.Keys.Ring(), e)
		if err == nil && e.Parts == 0 {
			e.Content, err = q.crypter.Decrypt(key, original, 0, e.Content)
		}
		e.Encryption = event.Encryption{}
		return err
	}
	return nil
}
