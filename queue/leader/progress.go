package leader

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Progress returns the status of recipient n of a queued message, without loading the other recipients.
func (l *Leader) Progress(id mail.MessageID, n uint32) (state.Progress, bool) {
	v := l.opt.View(l.shard)
	defer v.Close()
	return state.LoadProgress(v, id, n)
}

// IsBeingTried reports whether a message that is not held has a recipient that is in flight or due.
func (l *Leader) IsBeingTried(id mail.MessageID) bool {
	now := l.Now()
	v := l.opt.View(l.shard)
	defer v.Close()
	return state.IsBeingTried(v, id, now)
}

// DueAmong returns the result of state.DueAmong at the shard's time.
func (l *Leader) DueAmong(m *state.Message, recipients []uint32) (due []uint32, current bool) {
	now := l.Now()
	v := l.opt.View(l.shard)
	defer v.Close()
	return state.DueAmong(v, m, recipients, now)
}

// Acceptance returns the Accepted event of a queued or completed message of the shard, and its time. The private fields
// stay concealed if they cannot be decrypted.
func (l *Leader) Acceptance(id mail.MessageID) (*event.Accepted, time.Time, bool) {
	v := l.opt.View(l.shard)
	defer v.Close()
	a, at, ok := state.Acceptance(v, id)
	if ok && a.IsEncrypted() {
		_, _ = content.DecryptPrivateFields(l.opt.keys().Ring(), a) // as in Message
	}
	return a, at, ok
}
