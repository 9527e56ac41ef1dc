package leader

import (
	"slices"
	"sync"

	"quorumta/mail"
	"quorumta/queue/state"
)

// proposedClaimSet tracks claims that are proposed but not yet applied. The state does not show them, and recipients
// must not be claimed twice (PROTOCOL 18). It is safe for concurrent use.
type proposedClaimSet struct {
	mu      sync.Mutex
	pending map[mail.MessageID]*pendingClaims
}

// pendingClaims holds the proposed claims of one message.
type pendingClaims struct {
	count         int
	newestAttempt uint32 // the newest attempt number
	recipients    []uint32
}

// has reports whether the message has a proposed claim.
func (o *proposedClaimSet) has(id mail.MessageID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.pending[id] != nil
}

// propose numbers a claim, calls propose and records the claim, all under the lock so that claims reach the log
// in order. loadClaimable checks the recipients in the latest state and must be fast. enter returns false if a
// recipient cannot be claimed or propose fails.
func (o *proposedClaimSet) propose(
	id mail.MessageID, recipients []uint32, loadClaimable func() (state.Claimable, bool), propose func(f state.Claimable, number uint32) error,
) (bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f, ok := loadClaimable()
	if !ok {
		return false, nil
	}
	a := o.pending[id]
	number := f.Attempts + 1
	if a != nil {
		if slices.ContainsFunc(recipients, func(n uint32) bool { return slices.Contains(a.recipients, n) }) {
			return false, nil
		}
		number = max(number, a.newestAttempt+1)
	}
	if err := propose(f, number); err != nil {
		return false, err
	}
	o.addLocked(id, number, recipients)
	return true, nil
}

// addLocked records a proposed claim.
func (o *proposedClaimSet) addLocked(id mail.MessageID, number uint32, recipients []uint32) {
	if o.pending == nil {
		o.pending = map[mail.MessageID]*pendingClaims{}
	}
	a := o.pending[id]
	if a == nil {
		a = &pendingClaims{}
		o.pending[id] = a
	}
	a.count++
	a.newestAttempt = number
	a.recipients = append(a.recipients, recipients...)
}

// remove removes a claim that has received its verdict.
func (o *proposedClaimSet) remove(id mail.MessageID, recipients []uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	a := o.pending[id]
	if a == nil {
		return
	}
	a.count--
	if a.count == 0 {
		delete(o.pending, id)
		return
	}
	a.recipients = slices.DeleteFunc(a.recipients, func(n uint32) bool { return slices.Contains(recipients, n) })
}
