package state

import (
	"bytes"
	"math"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/state/keys"
)

// This file reads many queued messages. A range scan costs far less per row than a lookup.

// scanBatchSize is the number of messages whose rows EachMessage reads together.
const scanBatchSize = 128

// messageRows holds the encoded status and Accepted record of a queued message.
type messageRows struct {
	id               mail.MessageID
	status, accepted []byte
}

// EachMessage calls f for each queued message with an ID greater than after, in ascending order, until it returns
// false. The messages are those that Load returns.
func EachMessage(r Reader, after mail.MessageID, f func(*Message) bool) {
	eachPart(r, after, []byte{keys.Status + 1}, math.MaxUint32, func(m *Message, _ bool) bool { return f(m) })
}

// partSize is the number of recipients that EachMessagePart holds in memory.
const partSize = 4 * recipientsPerSection

// EachMessagePart is like EachMessage, but passes a large message in consecutive parts, each with some of its recipients,
// and sets last for the final one. Recipient numbers do not apply to a part, and it counts as held if its own recipients are.
func EachMessagePart(r Reader, after mail.MessageID, f func(part *Message, last bool) bool) {
	eachPart(r, after, []byte{keys.Status + 1}, partSize, f)
}

// eachPart implements EachMessagePart for parts of up to size recipients. It stops at the key end.
func eachPart(r Reader, after mail.MessageID, end []byte, size uint32, f func(part *Message, last bool) bool) {
	s := readShard(r)
	timeline := TimelineOf(r)
	batch := make([]messageRows, 0, scanBatchSize)
	for {
		batch = readBatch(r, after, end, batch[:0])
		for _, rows := range batch {
			st := decodeRow([]byte(rows.id), rows.status, describeStatus)
			accepted := decodeAccepted(rows.id, rows.accepted)
			st.recipients.Bind(rows.id, rowSource{Rows: r, Decoder: new(codec.Fields)})
			for first, last := uint32(0), false; !last; first += size {
				m := assemblePart(&st, &accepted, first, size).message(&s)
				timeline.convertMessage(m)
				last = st.recipients.Count()-first <= size
				if !f(m, last) {
					return
				}
			}
		}
		if len(batch) < scanBatchSize {
			return
		}
		after = batch[scanBatchSize-1].id
	}
}

// readBatch fills the empty batch with the rows of up to scanBatchSize messages between after and the key end.
func readBatch(r Reader, after mail.MessageID, end []byte, batch []messageRows) []messageRows {
	lo := []byte{keys.Status}
	if after != "" {
		lo = keys.After(keys.IDKey(keys.Status, after))
	}
	r.Scan(lo, end, func(k, row []byte) bool {
		batch = append(batch, messageRows{id: mail.MessageID(k[1:]), status: bytes.Clone(row)})
		return len(batch) < scanBatchSize
	})
	id := func(i int) mail.MessageID { return batch[i].id }
	joinRows(r, keys.Message, len(batch), id, func(i int, _, row []byte) { batch[i].accepted = bytes.Clone(row) })
	return batch
}

// QueuedHistories returns the result of History for each of ids, which must be consecutive queued messages in
// ascending order.
func QueuedHistories(r Reader, ids []mail.MessageID) [][]Record {
	histories := make([][]Record, len(ids))
	timeline := TimelineOf(r)
	id := func(i int) mail.MessageID { return ids[i] }
	add := func(i int, k, row []byte) {
		record := timeline.ConvertRecord(decodeRow(k, bytes.Clone(row), describeRecord))
		record.ID = ids[i]
		histories[i] = append(histories[i], record)
	}
	joinRows(r, keys.Message, len(ids), id, add)
	joinRows(r, keys.History, len(ids), id, add)
	return histories
}

// joinRows calls f for each row of a table that belongs to one of count messages, whose IDs ascend with i.
func joinRows(r Reader, table byte, count int, id func(i int) mail.MessageID, f func(i int, key, row []byte)) {
	if count == 0 {
		return
	}
	i := 0
	end := keys.After(keys.NumberedKey(table, id(count-1), 1<<32-1))
	r.Scan(keys.IDKey(table, id(0)), end, func(k, row []byte) bool {
		owner := k[1 : 1+keys.IDLength]
		for string(id(i)) < string(owner) {
			i++
		}
		if string(id(i)) == string(owner) {
			f(i, k, row)
		}
		return true
	})
}
