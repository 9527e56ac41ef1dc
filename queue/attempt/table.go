package attempt

import (
	"slices"
	"sync"

	"quorumta/mail"
)

// Status is the status that a process reports for one of its attempts. The numbers are sent between nodes
// and must not change.
type Status uint8

// The statuses of an attempt.
const (
	// Unsent means that no final dot was sent, and none will be.
	Unsent Status = 1
	// Waiting means that the dot may have been sent, and the outcome will be reported.
	Waiting Status = 2
	// Lost means that the dot may have been sent, and the outcome will not be reported.
	Lost Status = 3
)

// Key identifies an attempt.
type Key struct {
	ID     mail.MessageID
	Number uint32
}

// Table holds the claimed, unresolved attempts of one process. It is safe for concurrent use.
type Table struct {
	mu   sync.Mutex
	open map[Key]*entry
}

// entry is the state of one attempt.
type entry struct {
	left    []uint32 // recipients without a recorded outcome
	dots    int      // final dots that may have been sent, one per host tried
	revoked bool     // a new leader was told that no dot was sent
	lost    bool     // the outcome was not recorded and will not be retried
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{open: map[Key]*entry{}} }

// Begin adds an attempt whose claim is committed.
func (t *Table) Begin(k Key, recipients []uint32) {
	left := slices.Clone(recipients)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open[k] = &entry{left: left}
}

// Send records that the final dot is about to be sent. It returns false if the dot must not be sent, because
// the attempt is unknown or has been revoked.
func (t *Table) Send(k Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.open[k]
	if e == nil || e.revoked {
		return false
	}
	e.dots++
	return true
}

// UndoSend undoes one Send whose dot was not sent after all. Dots sent to earlier hosts still count.
func (t *Table) UndoSend(k Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.open[k]; e != nil && e.dots > 0 {
		e.dots--
	}
}

// End records that the outcome of these recipients is committed, and removes the attempt when none are left.
func (t *Table) End(k Key, recipients []uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.open[k]
	if e == nil {
		return
	}
	e.left = slices.DeleteFunc(e.left, func(n uint32) bool { return slices.Contains(recipients, n) })
	if len(e.left) == 0 {
		delete(t.open, k)
	}
}

// MarkLost records that the attempt's outcome will never be committed.
func (t *Table) MarkLost(k Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.open[k]
	if e == nil {
		return
	}
	if e.dots > 0 {
		e.lost = true
	} else {
		delete(t.open, k)
	}
}

// Has reports whether the attempt is in progress.
func (t *Table) Has(k Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.open[k]
	return e != nil && !e.lost
}

// Query returns an attempt's status for a new leader. If that is Unsent, it revokes the attempt so that Send
// fails.
func (t *Table) Query(k Key) Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.open[k]
	switch {
	case e == nil:
		return Unsent
	case e.lost:
		return Lost
	case e.dots > 0:
		return Waiting
	}
	e.revoked = true
	return Unsent
}

// Len returns the number of attempts in the table.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.open)
}
