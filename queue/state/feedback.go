package state

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// MaxFeedback is how many bounces and complaints the history of one message takes. It is the same
// on every replica, for ever.
const MaxFeedback = 1000

// Feedback decides which bounces and complaints a message's history takes (PROTOCOL 54): one of
// each kind for a recipient who got the message or may have, and MaxFeedback in all.
type Feedback struct {
	// Reached are those recipients, ascending.
	Reached []uint32
	seen    map[feedbackKey]bool
	count   int
}

// feedbackKey is what counts once.
type feedbackKey struct {
	kind      event.Kind
	recipient int64
}

// unnamed is the recipient of a complaint that names nobody.
const unnamed = -1

// FeedbackOf reads a history.
func FeedbackOf(history []Record) *Feedback {
	b := &Feedback{seen: map[feedbackKey]bool{}}
	events := make([]event.Event, len(history))
	for i, r := range history {
		events[i] = r.Event
		b.add(feedbackKeys(r.Event))
	}
	b.Reached = reached(events)
	return b
}

// Take reports whether the history takes an event, and counts it if so.
func (b *Feedback) Take(e event.Event) bool {
	list := feedbackKeys(e)
	if len(list) == 0 || len(b.Reached) == 0 || b.count+len(list) > MaxFeedback {
		return false
	}
	for i, k := range list {
		_, has := slices.BinarySearch(b.Reached, uint32(k.recipient))
		if b.seen[k] || !has && k.recipient != unnamed || slices.Contains(list[:i], k) {
			return false
		}
	}
	b.add(list)
	return true
}

func (b *Feedback) add(list []feedbackKey) {
	b.count += len(list)
	for _, k := range list {
		b.seen[k] = true
	}
}

// feedbackKeys are none for an event that is neither a bounce nor a complaint.
func feedbackKeys(e event.Event) (list []feedbackKey) {
	switch e := e.(type) {
	case *event.BounceReceived:
		list = append(list, feedbackKey{e.Kind(), int64(e.Recipient)})
	case *event.ComplaintReceived:
		for _, n := range e.Recipients {
			list = append(list, feedbackKey{e.Kind(), int64(n)})
		}
		if len(list) == 0 {
			list = append(list, feedbackKey{e.Kind(), unnamed})
		}
	}
	return list
}

// malformedFeedback reports whether an event is neither a bounce nor a complaint, or too long.
func malformedFeedback(e event.Event) bool {
	source := func(s event.FeedbackSource) int { return len(s.Reporter) + len(s.IP) }
	switch e := e.(type) {
	case *event.BounceReceived:
		return len(e.Reply.Enhanced)+len(e.Reply.Text)+len(e.Final)+source(e.Source) > event.MaxFeedbackText
	case *event.ComplaintReceived:
		return len(e.Type)+source(e.Source) > event.MaxFeedbackText
	}
	return true
}

// feedback folds bounces and complaints about a message, open or ended: all of them or none.
func (f *folding) feedback(g event.Group, at time.Time) Result {
	if g.ID == "" || slices.ContainsFunc(g.Events, malformedFeedback) {
		return Malformed
	}
	d, open := f.draft(g.ID, at)
	var day uint32
	var rows [][]byte
	if open {
		rows = f.openRows(d)
	} else if ended, closed, ok := f.ended(g.ID); ok {
		day, rows = ended, closed.rows
	}
	history := make([]Record, len(rows))
	for i, row := range rows {
		history[i] = parse([]byte(g.ID), row, describeRecord)
	}
	if len(history) == 0 || history[0].Event.Kind() != event.KindAccepted {
		return Unknown
	}
	b := FeedbackOf(history)
	if !open {
		d = f.empty(g.ID, at)
		d.st.records = uint32(len(rows))
		d.st.application = applicationNumber(history[0].Event.(*event.Accepted).Application.Name)
	}
	for _, e := range g.Events {
		if !b.Take(e) {
			return Stale
		}
		d.records = append(d.records, f.record(at, e))
	}
	if open {
		f.commit(d)
	} else {
		f.amend(d, day, rows)
	}
	return Applied
}

// openRows are the records of an open message.
func (f *folding) openRows(d *draft) [][]byte {
	rows := make([][]byte, d.st.records)
	for n := range d.st.records {
		rows[n] = f.recordRow(d.id, n)
	}
	return rows
}

func (f *folding) recordRow(id mail.MessageID, n uint32) []byte {
	row, ok := f.r.Get(f.key.Record(id, n))
	if !ok {
		panic("state: a record of " + string(id) + " is missing")
	}
	return row
}

// amend adds the draft's records to a history that was closed on a day. The history moves to the
// present day, so that applications have as long to read of these events as of all others.
func (f *folding) amend(d *draft, day uint32, rows [][]byte) {
	if d.st.application != 0 {
		f.indexRecords(d)
	}
	f.closed.rows = append(append(f.closed.rows[:0], rows...), d.records...)
	if day != burialDay(d.id, d.at) {
		f.w.Delete(f.key.Closed(day, d.id))
	}
	f.bury(d.id, d.at)
}
