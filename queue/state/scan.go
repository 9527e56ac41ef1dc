package state

import (
	"bytes"
	"math"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/state/keys"
)

// This file reads many queued messages. A range scan costs far less per row than a lookup.

// scanBatchSize is the number of messages whose rows are read together.
const scanBatchSize = 128

// Appending afterID to an ID gives the first string that sorts after it. endOfIDs sorts after every ID.
const afterID, endOfIDs mail.MessageID = "\x00", "\xff"

// messageRows holds the encoded status and Accepted record of a queued message.
type messageRows struct {
	id               mail.MessageID
	status, accepted []byte
}

// decodeStatus returns the message's status, whose recipients are read from r on demand.
func (rows messageRows) decodeStatus(r Reader) *messageStatus {
	st := decodeRow([]byte(rows.id), rows.status, describeStatus)
	st.recipients.Bind(rows.id, rowSource{Rows: r, Decoder: new(codec.Fields)})
	return &st
}

// EachMessage calls f for each queued message with an ID greater than after, in ascending order, until it returns
// false. The messages are those that Load returns.
func EachMessage(r Reader, after mail.MessageID, f func(*Message) bool) {
	eachPart(r, after+afterID, endOfIDs, math.MaxUint32, func(m *Message, _ bool) bool { return f(m) })
}

// partSize is the number of recipients that EachMessagePart holds in memory.
const partSize = 4 * recipientsPerSection

// EachMessagePart is like EachMessage, but passes a large message in consecutive parts, each with some of its recipients,
// and sets last for the final one. Recipient numbers do not apply to a part, and it counts as held if its own recipients are.
func EachMessagePart(r Reader, after mail.MessageID, f func(part *Message, last bool) bool) {
	eachPart(r, after+afterID, endOfIDs, partSize, f)
}

// eachPart implements EachMessagePart for parts of up to size recipients, and IDs in [lo, hi).
func eachPart(r Reader, lo, hi mail.MessageID, size uint32, f func(part *Message, last bool) bool) {
	s := readShard(r)
	timeline := TimelineOf(r)
	for batch := range batches(r, lo, hi) {
		for _, rows := range batch {
			st := rows.decodeStatus(r)
			accepted := decodeAccepted(rows.id, rows.accepted)
			for first, last := uint32(0), false; !last; first += size {
				m := assemblePart(st, &accepted, first, size).message(&s)
				timeline.convertMessage(m)
				last = st.recipients.Count()-first <= size
				if !f(m, last) {
					return
				}
			}
		}
	}
}

// EachQueuedHistory calls f with the result of History for each queued message with an ID in [lo, hi), in ascending
// order, until it returns false. During that call, load returns the result of Load, which shares slices with the history.
func EachQueuedHistory(r Reader, lo, hi mail.MessageID, f func(history []Record, load func() *Message) bool) {
	s := readShard(r)
	timeline := TimelineOf(r)
	for batch := range batches(r, lo, hi) {
		later := make([][][]byte, len(batch))
		joinRows(r, keys.History, batch, func(i int, row []byte) { later[i] = append(later[i], row) })
		for i, rows := range batch {
			accepted := decodeAccepted(rows.id, rows.accepted)
			accepted.ID = rows.id
			load := func() *Message {
				m := assemblePart(rows.decodeStatus(r), &accepted, 0, math.MaxUint32).message(&s)
				timeline.convertMessage(m)
				return m
			}
			history := []Record{timeline.ConvertRecord(accepted)}
			if !f(appendRecords(history, timeline, rows.id, later[i]), load) {
				return
			}
		}
	}
}

// batches iterates over the rows of the queued messages with an ID in [lo, hi), up to scanBatchSize at a time. Each
// batch overwrites the previous one.
func batches(r Reader, lo, hi mail.MessageID) func(yield func([]messageRows) bool) {
	return func(yield func([]messageRows) bool) {
		var batch []messageRows
		for from := lo; ; from = batch[scanBatchSize-1].id + afterID {
			batch = batch[:0]
			r.Scan(keys.IDKey(keys.Status, from), keys.IDKey(keys.Status, hi), func(k, row []byte) bool {
				batch = append(batch, messageRows{id: mail.MessageID(k[1:]), status: bytes.Clone(row)})
				return len(batch) < scanBatchSize
			})
			joinRows(r, keys.Message, batch, func(i int, row []byte) { batch[i].accepted = row })
			if !yield(batch) || len(batch) < scanBatchSize {
				return
			}
		}
	}
}

// joinRows calls f with a copy of each row of a table that belongs to a message of the batch, and that message's index.
func joinRows(r Reader, table byte, batch []messageRows, f func(i int, row []byte)) {
	if len(batch) == 0 {
		return
	}
	i := 0
	end := keys.After(keys.NumberedKey(table, batch[len(batch)-1].id, 1<<32-1))
	r.Scan(keys.IDKey(table, batch[0].id), end, func(k, row []byte) bool {
		owner := k[1 : 1+keys.IDLength]
		for string(batch[i].id) < string(owner) {
			i++
		}
		if string(batch[i].id) == string(owner) {
			f(i, bytes.Clone(row))
		}
		return true
	})
}
