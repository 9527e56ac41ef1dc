package state

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// maxFeedback is the maximum number of bounces and complaints in one message's history. It must never change,
// or replicas would diverge.
const maxFeedback = 1000

// FeedbackFilter decides which bounces and complaints a message's history accepts (PROTOCOL 54): one of each kind
// per recipient who may have received the message, and maxFeedback in total.
type FeedbackFilter struct {
	// Reached lists those recipients in ascending order.
	Reached []uint32
	seen    map[feedbackKey]bool
	count   int
}

// feedbackKey identifies a bounce or complaint for deduplication.
type feedbackKey struct {
	kind      event.Kind
	recipient int64
}

// unnamedRecipient is the recipient number of a complaint that names no recipient.
const unnamedRecipient = -1

// NewFeedbackFilter returns the FeedbackFilter state for a message's history.
func NewFeedbackFilter(history []Record) *FeedbackFilter {
	b := &FeedbackFilter{seen: map[feedbackKey]bool{}}
	events := make([]event.Event, len(history))
	for i, r := range history {
		events[i] = r.Event
		b.add(feedbackKeys(r.Event))
	}
	b.Reached = reachedRecipients(events)
	return b
}

// Accept reports whether the history accepts a bounce or complaint event, and if so marks it as seen.
func (f *FeedbackFilter) Accept(e event.Event) bool {
	list := feedbackKeys(e)
	if len(list) == 0 || len(f.Reached) == 0 || f.count+len(list) > maxFeedback {
		return false
	}
	for i, k := range list {
		_, reached := slices.BinarySearch(f.Reached, uint32(k.recipient))
		if f.seen[k] || (!reached && k.recipient != unnamedRecipient) || slices.Contains(list[:i], k) {
			return false
		}
	}
	f.add(list)
	return true
}

// add marks the keys as seen.
func (f *FeedbackFilter) add(list []feedbackKey) {
	f.count += len(list)
	for _, k := range list {
		f.seen[k] = true
	}
}

// feedbackKeys returns the keys of a bounce or complaint, and nil for other events.
func feedbackKeys(e event.Event) (list []feedbackKey) {
	switch e := e.(type) {
	case *event.BounceReceived:
		list = append(list, feedbackKey{e.Kind(), int64(e.Recipient)})
	case *event.ComplaintReceived:
		for _, n := range e.Recipients {
			list = append(list, feedbackKey{e.Kind(), int64(n)})
		}
		if len(list) == 0 {
			list = append(list, feedbackKey{e.Kind(), unnamedRecipient})
		}
	}
	return list
}

// isMalformedFeedback reports whether an event is too large, or is neither a bounce nor a complaint.
func isMalformedFeedback(e event.Event) bool {
	source := func(s event.FeedbackSource) int { return len(s.Reporter) + len(s.IP) }
	switch e := e.(type) {
	case *event.BounceReceived:
		return len(e.Reply.Enhanced)+len(e.Reply.Text)+len(e.FinalAddress)+source(e.Source) > event.MaxFeedbackText
	case *event.ComplaintReceived:
		return len(e.Type)+source(e.Source) > event.MaxFeedbackText
	}
	return true
}

// applyFeedback atomically adds a group of bounces and complaints to the history of a queued or completed
// message.
func (ap *entryApplier) applyFeedback(g event.Group, at time.Time) Result {
	if g.ID == "" || slices.ContainsFunc(g.Events, isMalformedFeedback) {
		return Malformed
	}
	h, ok := ap.loadHistory(g.ID, at)
	if !ok {
		return UnknownMessage
	}
	b := NewFeedbackFilter(h.records)
	for _, e := range g.Events {
		if !b.Accept(e) {
			return Stale
		}
	}
	ap.appendHistory(h, g.Events)
	return Applied
}

// storedHistory is the history of a queued or completed message, loaded so that records can be added to it.
type storedHistory struct {
	draft    *draft
	isQueued bool
	// day is the day under which the history of a completed message is stored.
	day     uint32
	rows    [][]byte
	records []Record
}

// loadHistory returns the history of a message, or false if there is no such message.
func (ap *entryApplier) loadHistory(id mail.MessageID, at time.Time) (storedHistory, bool) {
	var h storedHistory
	h.draft, h.isQueued = ap.loadDraft(id, at)
	if h.isQueued {
		h.rows = ap.queuedRecordRows(h.draft)
	} else if day, completedRecords, ok := ap.findCompletedHistory(id); ok {
		h.day = day
		h.rows = completedRecords.rows
	}
	for _, row := range h.rows {
		h.records = append(h.records, decodeRow([]byte(id), row, describeRecord))
	}
	if len(h.records) == 0 || h.records[0].Event.Kind() != event.KindAccepted {
		return storedHistory{}, false
	}
	if !h.isQueued {
		h.draft = ap.newDraft(id, at)
		h.draft.status.recordCount = uint32(len(h.rows))
		h.draft.status.setApplications(h.records[0].Event.(*event.Accepted))
	}
	return h, true
}

// appendHistory adds events that change no recipient to a history.
func (ap *entryApplier) appendHistory(h storedHistory, events []event.Event) {
	d := h.draft
	for _, e := range events {
		d.records = append(d.records, ap.encodeRecord(d.at, e))
	}
	if h.isQueued {
		ap.commit(d)
	} else {
		ap.appendCompletedHistory(d, h.day, h.rows)
	}
}

// queuedRecordRows returns the encoded history records of a queued message.
func (ap *entryApplier) queuedRecordRows(d *draft) [][]byte {
	rows := make([][]byte, d.status.recordCount)
	for n := range d.status.recordCount {
		rows[n] = ap.recordRow(d.id, n)
	}
	return rows
}

// recordRow returns encoded history record n of a queued message. It panics if the row is missing.
func (ap *entryApplier) recordRow(id mail.MessageID, n uint32) []byte {
	row, ok := ap.r.Get(ap.key.Record(id, n))
	if !ok {
		panic("internal error: a history entry of message " + string(id) + " is missing from the queue's database")
	}
	return row
}

// appendCompletedHistory adds the draft's records to a completed history that is stored under day. The history moves
// to the current day, so that applications have the full retention period to read the new events.
func (ap *entryApplier) appendCompletedHistory(d *draft, day uint32, rows [][]byte) {
	ap.indexRecords(d)
	ap.closedRecords.rows = append(append(ap.closedRecords.rows[:0], rows...), d.records...)
	if day != completionDay(d.id, d.at) {
		ap.w.Delete(ap.key.Completed(day, d.id))
	}
	ap.storeCompletedHistory(d.id, d.at)
}
