package state

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// The functions in this file answer questions about a message without loading its recipients or its history, of which a
// mailing has hundreds of thousands.

// Progress is the delivery status of one recipient of a queued message.
type Progress struct {
	// Recipient lacks the address and its parameters if it is in the original envelope.
	Recipient
	// MessageHeld is Message.Held.
	MessageHeld bool
}

// LoadProgress returns the status of recipient n of a queued message.
func LoadProgress(r Reader, id mail.MessageID, n uint32) (Progress, bool) {
	st, _, ok := loadStatus(r, id)
	if !ok {
		return Progress{}, false
	}
	stored, ok := st.recipients.At(n)
	if !ok {
		return Progress{}, false
	}
	p := Progress{Recipient: *stored, MessageHeld: st.isHeld()}
	if timeline := TimelineOf(r); len(timeline.corrections) > 0 {
		a, _, queued := Acceptance(r, id)
		if !queued {
			return Progress{}, false
		}
		timeline.convertRecipient(&p.Recipient, a)
	}
	return p, true
}

// isHeld returns the value of Message.Held.
func (s *messageStatus) isHeld() bool {
	by, imported := parseImportHolder(s.heldBy)
	return (s.held && (!imported || by != "")) || areAllHeld(s.recipients.Summarize())
}

// IsBeingTried reports whether a message that is not held has a recipient that is in flight, or due at now.
func IsBeingTried(r Reader, id mail.MessageID, now time.Time) bool {
	st, _, ok := loadStatus(r, id)
	if !ok || st.isHeld() {
		return false
	}
	sum := st.recipients.Summarize()
	return sum.InFlight > 0 || (!sum.Due.IsZero() && !TimelineOf(r).dueToWall(sum.Due).After(now))
}

// Acceptance returns the Accepted event of a queued or completed message, and its time.
func Acceptance(r Reader, id mail.MessageID) (*event.Accepted, time.Time, bool) {
	key := keys.IDKey(keys.Message, id)
	row := readRows(r, key)[0]
	if row == nil {
		completedRecords, ok := readCompletedHistory(r, id)
		if !ok {
			return nil, time.Time{}, false
		}
		row = completedRecords.rows[0]
	}
	record := decodeRow(key, row, describeRecord)
	a, ok := record.Event.(*event.Accepted)
	return a, TimelineOf(r).ToWall(record.At), ok
}

// readCompletedHistory returns the encoded records of a completed message.
func readCompletedHistory(r Reader, id mail.MessageID) (*historyRow, bool) {
	days := HistoryDays(r)
	if first := slices.Index(days, keys.DayOf(id.Time())); first > 0 { // most messages complete on the day they arrive
		days = append(slices.Clone(days[first:]), days[:first]...)
	}
	for _, day := range days {
		if completedRecords, ok := readRow(r, keys.CompletedKey(day, id), describeHistoryRow); ok {
			return completedRecords, true
		}
	}
	return nil, false
}
