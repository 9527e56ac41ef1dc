package office

import (
	"slices"
	"sync"

	"quorumta/mail"
	"quorumta/queue/state"
)

// overlay remembers the claims that are on their way into the log. The state does not show them
// yet, and the same recipients must not be claimed twice (PROTOCOL 18). The methods are safe for
// concurrent use.
type overlay struct {
	mu    sync.Mutex
	ahead map[mail.MessageID]*ahead
}

// ahead are the claims of one message under way.
type ahead struct {
	claims     int
	number     uint32 // of the newest
	recipients []uint32
}

// has reports whether claims of the message are under way.
func (v *overlay) has(id mail.MessageID) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.ahead[id] != nil
}

// enter gives a claim its number, has propose hand it to the log, and notes it. All of that
// happens under the lock, so that claims come into the log in the order of their numbers. free
// reads the newest state of the recipients, and should be quick for that reason. enter reports
// false if a recipient cannot be claimed, or if propose fails.
func (v *overlay) enter(id mail.MessageID, recipients []uint32, free func() (state.Free, bool), propose func(f state.Free, number uint32) error) (bool, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f, ok := free()
	if !ok {
		return false, nil
	}
	a := v.ahead[id]
	number := f.Attempts + 1
	if a != nil {
		if slices.ContainsFunc(recipients, func(n uint32) bool { return slices.Contains(a.recipients, n) }) {
			return false, nil
		}
		number = max(number, a.number+1)
	}
	if err := propose(f, number); err != nil {
		return false, err
	}
	v.note(id, number, recipients)
	return true, nil
}

func (v *overlay) note(id mail.MessageID, number uint32, recipients []uint32) {
	if v.ahead == nil {
		v.ahead = map[mail.MessageID]*ahead{}
	}
	a := v.ahead[id]
	if a == nil {
		a = &ahead{}
		v.ahead[id] = a
	}
	a.claims++
	a.number = number
	a.recipients = append(a.recipients, recipients...)
}

// leave forgets a claim that has its verdict.
func (v *overlay) leave(id mail.MessageID, recipients []uint32) {
	v.mu.Lock()
	defer v.mu.Unlock()
	a := v.ahead[id]
	if a == nil {
		return
	}
	if a.claims--; a.claims == 0 {
		delete(v.ahead, id)
		return
	}
	a.recipients = slices.DeleteFunc(a.recipients, func(n uint32) bool { return slices.Contains(recipients, n) })
}
