package office

import (
	"sync"

	"quorumta/mail"
	"quorumta/queue/state"
)

// mostArrivals is how many new messages are remembered for those who deliver. The due index has
// the others.
const mostArrivals = 4096

// arrivals are messages that have just been accepted. Those who deliver get them from here, and
// need not look for them in the due index. The methods are safe for concurrent use.
type arrivals struct {
	bell chan struct{} // sent to by add

	mu   sync.Mutex
	rows []state.DueRow
}

// add notes a message. It reports false if there are too many already.
func (a *arrivals) add(row state.DueRow) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.rows) >= mostArrivals {
		return false
	}
	a.rows = append(a.rows, row)
	select {
	case a.bell <- struct{}{}:
	default:
	}
	return true
}

// take returns what was noted since the last call. It keeps the memory of into for what comes
// next.
func (a *arrivals) take(into []state.DueRow) []state.DueRow {
	a.mu.Lock()
	defer a.mu.Unlock()
	rows := a.rows
	a.rows = into[:0]
	return rows
}

// Arrived is sent to when Arrivals may have something to give. It has one reader.
func (o *Office) Arrived() <-chan struct{} { return o.arrivals.bell }

// Arrivals returns the messages that were accepted since the last call, by their rows in the due
// index. They are in the state already, and may have left it again. When very many come, some are
// left out; the due index has them. The memory of into, which an earlier call has returned, is
// used again.
func (o *Office) Arrivals(into []state.DueRow) []state.DueRow { return o.arrivals.take(into) }

// Offer has Arrivals return new messages that were kept back when they came. It also wakes those
// who deliver, to look for others that may go out now.
func (o *Office) Offer(ids []mail.MessageID) {
	now := o.Now()
	for _, id := range ids {
		m, open := o.Message(id)
		if !open || m.Attempts > 0 {
			continue
		}
		if report := m.Accepted.JournalReport; report != "" {
			o.arrivals.add(state.DueRow{Due: m.At, ID: report})
		}
		due := m.At
		if !m.Accepted.Due.IsZero() {
			due = m.Accepted.Due
		}
		if !due.After(now) && !o.arrivals.add(state.DueRow{Due: due, ID: id}) {
			break
		}
	}
	o.Wake()
}
