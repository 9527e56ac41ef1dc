package leader

import (
	"sync"

	"quorumta/mail"
	"quorumta/queue/state"
)

// maxArrivals limits the new messages buffered for the delivery scheduler. It finds any others in the due
// index.
const maxArrivals = 4096

// arrivals buffers newly accepted messages, so that the delivery scheduler need not scan the due index for
// them. It is safe for concurrent use.
type arrivals struct {
	signal chan struct{} // signaled by add

	mu   sync.Mutex
	rows []state.DueRow
}

// add buffers a message. It returns false if the buffer is full.
func (a *arrivals) add(row state.DueRow) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.rows) >= maxArrivals {
		return false
	}
	a.rows = append(a.rows, row)
	select {
	case a.signal <- struct{}{}:
	default:
	}
	return true
}

// take returns the messages added since the last call, and reuses into as the next buffer.
func (a *arrivals) take(buffer []state.DueRow) []state.DueRow {
	a.mu.Lock()
	defer a.mu.Unlock()
	rows := a.rows
	a.rows = buffer[:0]
	return rows
}

// ArrivalSignal returns a channel that is signaled when TakeArrivals may have new messages. It must have only one
// reader.
func (l *Leader) ArrivalSignal() <-chan struct{} { return l.arrivals.signal }

// TakeArrivals returns the due index rows of the messages accepted since the last call. They are already
// committed, and may have completed. Under heavy load some are omitted and must be found in the due index.
// into, the result of an earlier call, is reused as a buffer.
func (l *Leader) TakeArrivals(buffer []state.DueRow) []state.DueRow { return l.arrivals.take(buffer) }

// Offer adds messages that were withheld on arrival to TakeArrivals. It also wakes the delivery scheduler to scan
// for other mail that can now be sent.
func (l *Leader) Offer(ids []mail.MessageID) {
	now := l.Now()
	for _, id := range ids {
		m, queued := l.Message(id)
		if !queued || m.Attempts > 0 {
			continue
		}
		if report := m.Accepted.JournalReport; report != "" {
			l.arrivals.add(state.DueRow{Due: m.At, ID: report})
		}
		due := m.At
		if !m.Accepted.Due.IsZero() {
			due = m.Accepted.Due
		}
		if !due.After(now) && !l.arrivals.add(state.DueRow{Due: due, ID: id}) {
			break
		}
	}
	l.Wake()
}
