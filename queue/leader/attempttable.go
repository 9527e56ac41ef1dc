package leader

import (
	"slices"
	"sync"

	"quorumta/mail"
)

// AttemptStatus is the status that a process reports for one of its attempts. The numbers are sent between nodes
// and must not change.
type AttemptStatus uint8

// The statuses of an attempt.
const (
	// AttemptUnsent means that no final dot was sent, and none will be.
	AttemptUnsent AttemptStatus = 1
	// AttemptAwaitingOutcome means that the dot may have been sent, and the outcome will be reported.
	AttemptAwaitingOutcome AttemptStatus = 2
	// AttemptLost means that the dot may have been sent, and the outcome will not be reported.
	AttemptLost AttemptStatus = 3
)

// AttemptKey identifies an attempt.
type AttemptKey struct {
	ID     mail.MessageID
	Number uint32
}

// AttemptTable holds the claimed, unresolved attempts of one process. It is safe for concurrent use.
type AttemptTable struct {
	mu       sync.Mutex
	attempts map[AttemptKey]*attemptState
}

// attemptState is the state of one attempt.
type attemptState struct {
	unresolved []uint32 // recipients without a recorded outcome
	dotsSent   int      // final dots that may have been sent, one per host tried
	revoked    bool     // a new leader was told that no dot was sent
	lost       bool     // the outcome was not recorded and will not be retried
}

// NewAttemptTable returns an empty table.
func NewAttemptTable() *AttemptTable { return &AttemptTable{attempts: map[AttemptKey]*attemptState{}} }

// Begin adds an attempt whose claim is committed.
func (t *AttemptTable) Begin(k AttemptKey, recipients []uint32) {
	unresolved := slices.Clone(recipients)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.attempts[k] = &attemptState{unresolved: unresolved}
}

// RecordFinalDot records that the final dot is about to be sent. It returns false if the dot must not be sent, because
// the attempt is unknown or has been revoked.
func (t *AttemptTable) RecordFinalDot(k AttemptKey) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.attempts[k]
	if e == nil || e.revoked {
		return false
	}
	e.dotsSent++
	return true
}

// UndoFinalDot undoes one RecordFinalDot whose dot was not sent after all. Dots sent to earlier hosts still count.
func (t *AttemptTable) UndoFinalDot(k AttemptKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.attempts[k]; e != nil && e.dotsSent > 0 {
		e.dotsSent--
	}
}

// End records that the outcome of these recipients is committed, and removes the attempt when none are left.
func (t *AttemptTable) End(k AttemptKey, recipients []uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.attempts[k]
	if e == nil {
		return
	}
	e.unresolved = slices.DeleteFunc(e.unresolved, func(n uint32) bool { return slices.Contains(recipients, n) })
	if len(e.unresolved) == 0 {
		delete(t.attempts, k)
	}
}

// MarkLost records that the attempt's outcome will never be committed.
func (t *AttemptTable) MarkLost(k AttemptKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.attempts[k]
	if e == nil {
		return
	}
	if e.dotsSent > 0 {
		e.lost = true
	} else {
		delete(t.attempts, k)
	}
}

// Has reports whether the attempt is in progress.
func (t *AttemptTable) Has(k AttemptKey) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.attempts[k]
	return e != nil && !e.lost
}

// StatusForNewLeader returns an attempt's status for a new leader. If that is AttemptUnsent, it revokes the attempt so that RecordFinalDot
// fails.
func (t *AttemptTable) StatusForNewLeader(k AttemptKey) AttemptStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.attempts[k]
	switch {
	case e == nil:
		return AttemptUnsent
	case e.lost:
		return AttemptLost
	case e.dotsSent > 0:
		return AttemptAwaitingOutcome
	}
	e.revoked = true
	return AttemptUnsent
}

// Len returns the number of attempts in the table.
func (t *AttemptTable) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.attempts)
}
