package state

import (
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// An event reads only the rows of the recipients that it names. recipientsPerChunk recipients share a row, and the
// summaries of recipientsPerSection recipients share another. These sizes must never change.
const (
	recipientsPerChunk   = 16
	recipientsPerSection = 16 * recipientsPerChunk
)

// recipientList holds the recipients of a queued message. Up to recipientsPerChunk are stored in the status row. Longer lists
// are stored in chunk rows, summarized in section rows, which in turn are summarized in the status row. Rows
// are read on demand.
type recipientList struct {
	rows  rowSource
	id    mail.MessageID
	count uint32
	// inline holds all recipients if they fit into one chunk. Otherwise sections is used.
	inline   []recipientSlot
	sections []recipientSection
}

// rowSource is a Reader and a reusable decoder for its rows.
type rowSource struct {
	Rows    Reader
	Decoder *codec.Fields
}

// Bind binds the list to a message and to the source from which it loads further rows.
func (ro *recipientList) Bind(id mail.MessageID, source rowSource) {
	ro.id = id
	ro.rows = source
}

// Reserve resets an empty list with capacity for n recipients, up to one chunk.
func (ro *recipientList) Reserve(n int) {
	ro.inline = make([]recipientSlot, 0, min(n, recipientsPerChunk))
}

// Count returns the number of recipients.
func (ro *recipientList) Count() uint32 { return ro.count }

// IsChunked reports whether the recipients are stored outside the status row.
func (ro *recipientList) IsChunked() bool { return len(ro.sections) > 0 }

// recipientSlot is a recipient in a list. The address of an envelope recipient is omitted, because the Accepted
// record has it.
type recipientSlot struct {
	Recipient
	// loadedAttempt is the attempt that the recipient was in when it was loaded, or 0.
	loadedAttempt uint32
}

// recipientSection is a row of chunk summaries. Until it is loaded, chunks is nil and recipientSummary stands in for it.
type recipientSection struct {
	recipientSummary
	chunks []recipientChunk
}

// recipientChunk is a row of recipients. Until it is loaded, slots is nil and recipientSummary stands in for it.
type recipientChunk struct {
	recipientSummary
	slots []recipientSlot
}

// recipientSummary aggregates the status of a set of recipients.
type recipientSummary struct {
	// Queued, InFlight and Held count the queued, in-flight and held recipients.
	Queued, InFlight, Held uint32
	// Due is the earliest due time of the pending recipients, or zero if there are none.
	Due time.Time
}

// describeRecipientSummary encodes or decodes a recipientSummary.
func describeRecipientSummary(f *codec.Fields, s *recipientSummary) {
	f.Uint32(1, &s.Queued)
	f.Uint32(2, &s.InFlight)
	f.Time(3, &s.Due)
	f.Uint32(4, &s.Held) // format version 7
}

// DescribeHead encodes or decodes fields 9 and 10 of the status row: the count and the inline recipients.
func (ro *recipientList) DescribeHead(f *codec.Fields) {
	f.Uint32(9, &ro.count)
	codec.List(f, 10, &ro.inline, describeSlot)
}

// DescribeTail encodes or decodes field 13 of the status row: the section summaries.
func (ro *recipientList) DescribeTail(f *codec.Fields) {
	codec.List(f, 13, &ro.sections, func(f *codec.Fields, s *recipientSection) { describeRecipientSummary(f, &s.recipientSummary) })
}

// describeSection encodes or decodes a section row.
func describeSection(f *codec.Fields, list *[]recipientChunk) {
	codec.List(f, 1, list, func(f *codec.Fields, c *recipientChunk) { describeRecipientSummary(f, &c.recipientSummary) })
}

// describeChunk encodes or decodes a chunk row.
func describeChunk(f *codec.Fields, list *[]recipientSlot) { codec.List(f, 1, list, describeSlot) }

// describeSlot encodes or decodes a recipient. When decoding, it also notes the attempt that the recipient is
// in.
func describeSlot(f *codec.Fields, s *recipientSlot) {
	describeRecipient(f, &s.Recipient)
	if f.IsDecoding() {
		s.loadedAttempt = s.InFlightAttempt()
	}
}

// describeRecipient encodes or decodes a recipient and its delivery status.
func describeRecipient(f *codec.Fields, r *Recipient) {
	codec.Enum(f, 1, &r.Phase, Held)
	f.Uint32(2, &r.Attempt)
	f.Uint32(3, &r.Tries)
	f.Time(4, &r.Due)
	f.Time(5, &r.FirstFailed)
	f.Time(6, &r.LastFailed)
	codec.Enum(f, 7, &r.Error, event.NewestError)
	codec.Message(f, 8, &r.Reply, event.DescribeReply)
	codec.String(f, 9, &r.Host)
	f.Uint32(10, &r.InDoubtCount)
	f.Uint32(11, &r.WarningCount)
	codec.Message(f, 12, &r.Recipient, event.DescribeRecipient)
	// Format version 3:
	f.Uint32(13, &r.Parent)
	codec.String(f, 14, &r.Item)
	describeExpansion(f, r)
	f.Bool(16, &r.SkipHandling)
	describeOverrides(f, r)
	// Format version 15:
	codec.String(f, 21, &r.Remark)
	codec.Enum(f, 22, &r.DoubtCause, event.DoubtInterrupted)
	f.Time(23, &r.NotBefore)
	f.Bool(25, &r.Caught)
}

// describeOverrides encodes or decodes a recipient's Hold and Reroute, of format version 14. It allocates only those
// that are present.
func describeOverrides(f *codec.Fields, r *Recipient) {
	held := r.Hold != nil
	f.Bool(17, &held)
	if held && f.IsDecoding() {
		r.Hold = new(Hold)
	}
	if held {
		codec.String(f, 18, &r.Hold.By)
		codec.String(f, 19, &r.Hold.Reason)
	}
	if f.IsDecoding() && f.NextNumber() == 20 {
		r.Reroute = new(Reroute)
	}
	if r.Reroute != nil {
		codec.Strings(f, 20, &r.Reroute.Hosts)
	}
}

// describeExpansion encodes or decodes a recipient's Expansion. It allocates only if there is one, which is
// rare.
func describeExpansion(f *codec.Fields, r *Recipient) {
	if f.IsDecoding() && f.NextNumber() == 15 {
		r.Expansion = new(Expansion)
	}
	if r.Expansion != nil {
		codec.Message(f, 15, r.Expansion, func(f *codec.Fields, e *Expansion) {
			codec.String(f, 1, &e.Router)
			codec.Message(f, 2, &e.Handling, event.DescribeHandling)
			codec.Enum(f, 3, &e.Effect, event.EffectSandboxed) // format version 15
		})
	}
}

// InFlightAttempt returns the number of the attempt in which the recipient is in flight, or 0.
func (r *Recipient) InFlightAttempt() uint32 {
	if r.Phase == InFlight {
		return r.Attempt
	}
	return 0
}

// loadSection returns the section of recipient n, reading it if necessary.
func (ro *recipientList) loadSection(n uint32) *recipientSection {
	s := &ro.sections[n/recipientsPerSection]
	if s.chunks == nil {
		ro.readRow(keys.Section, n/recipientsPerSection, func(row []byte) error {
			return codec.DecodeWith(ro.rows.Decoder, row, &s.chunks, describeSection)
		})
	}
	return s
}

// loadChunk returns the chunk of recipient n, reading it if necessary.
func (ro *recipientList) loadChunk(n uint32) *recipientChunk {
	c := &ro.loadSection(n).chunks[n%recipientsPerSection/recipientsPerChunk]
	if c.slots == nil {
		ro.readRow(keys.Chunk, n/recipientsPerChunk, func(row []byte) error {
			return codec.DecodeWith(ro.rows.Decoder, row, &c.slots, describeChunk)
		})
	}
	return c
}

// readRow reads a section or chunk row and passes it to decode. It panics if the row is missing or corrupt.
func (ro *recipientList) readRow(prefix byte, n uint32, decode func(row []byte) error) {
	key := keys.NumberedKey(prefix, ro.id, n)
	row, ok := ro.rows.Rows.Get(key)
	if !ok {
		panic("internal error: recipients of message " + string(ro.id) + " are missing from the queue's database")
	}
	if err := decode(row); err != nil {
		panic(fmt.Sprintf("internal error: row %q of the queue's database cannot be read: %v", key, err))
	}
}

// At returns a modifiable pointer to recipient n, or false if n is out of range.
func (ro *recipientList) At(n uint32) (*Recipient, bool) {
	switch {
	case n >= ro.count:
		return nil, false
	case ro.sections == nil:
		return &ro.inline[n].Recipient, true
	}
	return &ro.loadChunk(n).slots[n%recipientsPerChunk].Recipient, true
}

// HasLeftAttempt reports whether recipient n has ceased to be in flight in the attempt. A recipient whose row has not been
// loaded cannot have left it.
func (ro *recipientList) HasLeftAttempt(n, number uint32) bool {
	if ro.sections == nil {
		return ro.inline[n].InFlightAttempt() != number
	}
	s := &ro.sections[n/recipientsPerSection]
	if s.chunks == nil {
		return false
	}
	slots := s.chunks[n%recipientsPerSection/recipientsPerChunk].slots
	return slots != nil && slots[n%recipientsPerChunk].InFlightAttempt() != number
}

// Each calls f for every recipient.
func (ro *recipientList) Each(f func(n uint32, r *Recipient)) {
	for n := range ro.count {
		r, _ := ro.At(n)
		f(n, r)
	}
}

// Add appends a recipient.
func (ro *recipientList) Add(r Recipient) {
	n := ro.count
	ro.count++
	if n < recipientsPerChunk {
		ro.inline = append(ro.inline, recipientSlot{Recipient: r})
		return
	}
	if n == recipientsPerChunk {
		ro.sections = []recipientSection{{chunks: []recipientChunk{{slots: ro.inline}}}}
		ro.inline = nil
	}
	if n%recipientsPerSection == 0 {
		ro.sections = append(ro.sections, recipientSection{chunks: []recipientChunk{}})
	}
	if s := ro.loadSection(n); n%recipientsPerChunk == 0 {
		s.chunks = append(s.chunks, recipientChunk{slots: make([]recipientSlot, 0, recipientsPerChunk)})
	}
	c := ro.loadChunk(n)
	c.slots = append(c.slots, recipientSlot{Recipient: r})
}

// Summarize recomputes the summaries of the loaded rows and returns the total for all recipients.
func (ro *recipientList) Summarize() recipientSummary {
	total := summarizeRecipients(ro.inline)
	for i := range ro.sections {
		s := &ro.sections[i]
		if s.chunks != nil {
			s.recipientSummary = recipientSummary{}
		}
		for j := range s.chunks {
			c := &s.chunks[j]
			if c.slots != nil {
				c.recipientSummary = summarizeRecipients(c.slots)
			}
			s.add(c.recipientSummary)
		}
		total.add(s.recipientSummary)
	}
	return total
}

// summarizeRecipients returns the summary of a list of recipients.
func summarizeRecipients(list []recipientSlot) recipientSummary {
	var s recipientSummary
	for i := range list {
		switch r := &list[i]; r.Phase {
		case Pending:
			s.add(recipientSummary{Queued: 1, Due: r.Due})
		case InFlight:
			s.add(recipientSummary{Queued: 1, InFlight: 1})
		case Held:
			s.add(recipientSummary{Queued: 1, Held: 1})
		}
	}
	return s
}

// add merges o into s.
func (s *recipientSummary) add(o recipientSummary) {
	s.Queued += o.Queued
	s.InFlight += o.InFlight
	s.Held += o.Held
	if s.Due.IsZero() || (!o.Due.IsZero() && o.Due.Before(s.Due)) {
		s.Due = o.Due
	}
}

// EachEndedAttempt calls f with the attempt number of each recipient that has left its attempt since it was loaded.
// Numbers may repeat.
func (ro *recipientList) EachEndedAttempt(f func(number uint32)) {
	visitFinished := func(slots []recipientSlot) {
		for i := range slots {
			if s := &slots[i]; s.loadedAttempt != 0 && s.loadedAttempt != s.InFlightAttempt() {
				f(s.loadedAttempt)
			}
		}
	}
	visitFinished(ro.inline)
	for i := range ro.sections {
		for _, c := range ro.sections[i].chunks {
			visitFinished(c.slots)
		}
	}
}

// Write stores the loaded chunk and section rows, but not the status row. The Writer must not retain keys or
// values.
func (ro *recipientList) Write(w Writer, key *keys.Buffer, out *codec.Fields) {
	for i := range ro.sections {
		s := &ro.sections[i]
		if s.chunks == nil {
			continue
		}
		for j := range s.chunks {
			if c := &s.chunks[j]; c.slots != nil {
				at := key.Numbered(keys.Chunk, ro.id, uint32(i*recipientsPerSection/recipientsPerChunk+j))
				w.Set(at, codec.EncodeWith(out, &c.slots, describeChunk))
			}
		}
		at := key.Numbered(keys.Section, ro.id, uint32(i))
		w.Set(at, codec.EncodeWith(out, &s.chunks, describeSection))
	}
}

// DeleteRows deletes all chunk and section rows.
func (ro *recipientList) DeleteRows(w Writer, key *keys.Buffer) {
	for i := range ro.sections {
		w.Delete(key.Numbered(keys.Section, ro.id, uint32(i)))
	}
	for n := uint32(0); ro.sections != nil && n < ro.count; n += recipientsPerChunk {
		w.Delete(key.Numbered(keys.Chunk, ro.id, n/recipientsPerChunk))
	}
}
