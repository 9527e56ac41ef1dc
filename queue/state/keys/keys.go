// Package keys defines a shard's key space: the prefixes and how keys are built. It is pure, and a Buffer is
// not safe for concurrent use.
package keys

import (
	"encoding/binary"
	"time"

	"quorumta/mail"
)

// The prefixes of a shard's key space. Numbers are big-endian, so that keys sort numerically. IDs are stored
// as their 20 characters.
//
//	a                        counters, newest time, days with completed history
//	b class(1) application(8)  bytes of shared entries in use; application 0 is the whole class
//	c id part(4)             content of an upload or a queued message, or retained content
//	d due-ms(8) id           due index, no value
//	e era(4) due-ms(8) id    due index of the messages that are exempt from suspension number era
//	f id                     undelivered message: one that is retained until its sender is told
//	g ended-ms(8) id         like y, for failed mail of our own clients; ended-ms is 0 while it is queued
//	h id record(4)           history of a queued message, from record 1
//	i generation(1) application(8)  number of idempotency keys within the application's budget
//	j                        summary of the audit log
//	j class(1) number(8)     audit record
//	k id number(4)           attempt in progress
//	l class(1) ^ms(8) id(8)  number of an audit record, newest first
//	m id                     record 0 of a queued message: its Accepted, without content
//	n                        totals of the shared entries
//	n key                    shared key-value entry (package notes)
//	o generation(1) key(16)  deduplication key
//	q id section(4)          summaries of 16 chunks of recipients, from section 0
//	r id chunk(4)            16 recipients of a queued message, from chunk 0
//	s id                     status of a queued message, with its recipients if at most 16
//	t                        gaps in the daily totals
//	t day(4) application(8)  daily totals
//	t day(4) application(8) origin(8)  copy of the daily totals of a retired shard
//	u id                     upload
//	v id bounce-id           bounce that has not reached the sender of an undelivered message
//	w day(4) application(8) index(8) n(4)  application event index
//	x day(4) id              completed history: all records of a message
//	y ended-ms(8) id         completed message with retained content: its number of parts, and its key if any
//
// The meaning and layout of a key must never change. Package state defines the values.
const (
	shard            = 'a'
	Usage            = 'b'
	Content          = 'c'
	Due              = 'd'
	ExemptDue        = 'e'
	History          = 'h'
	Charged          = 'i'
	Audit            = 'j'
	Claim            = 'k'
	AuditTime        = 'l'
	Message          = 'm'
	Entry            = 'n'
	Deduplication    = 'o'
	Section          = 'q'
	Chunk            = 'r'
	Status           = 's'
	Upload           = 'u'
	ApplicationEvent = 'w'
	Completed        = 'x'
	Retained         = 'y'

	Undelivered   = 'f'
	PendingBounce = 'v'
	Failed        = 'g'
	Totals        = 't'
)

// IDLength is the length of a message's id in a key, in bytes.
const IDLength = 20

const dayLength = 24 * time.Hour

// keyLength is the length of the longest key.
const keyLength = 1 + 4 + 8 + IDLength

// Buffer builds keys without allocating. Each key overwrites the previous one.
type Buffer struct{ b [keyLength]byte }

// Shard returns the key of the shard's own row.
func (k *Buffer) Shard() []byte { return append(k.b[:0], shard) }

// ID returns the key that consists of a prefix and a message ID.
func (k *Buffer) ID(prefix byte, id mail.MessageID) []byte {
	return append(append(k.b[:0], prefix), id...)
}

// Numbered returns the key that consists of a prefix, a message ID and a number.
func (k *Buffer) Numbered(prefix byte, id mail.MessageID, n uint32) []byte {
	return binary.BigEndian.AppendUint32(k.ID(prefix, id), n)
}

// Record returns the key of history record n of a queued message.
func (k *Buffer) Record(id mail.MessageID, n uint32) []byte {
	if n == 0 {
		return k.ID(Message, id)
	}
	return k.Numbered(History, id, n)
}

// DueIndex returns the prefix of an era's due index. Era 0 holds the messages that are not exempt from any
// suspension.
func (k *Buffer) DueIndex(era uint32) []byte {
	if era == 0 {
		return append(k.b[:0], Due)
	}
	return binary.BigEndian.AppendUint32(append(k.b[:0], ExemptDue), era)
}

// Due returns a message's key in an era's due index.
func (k *Buffer) Due(era uint32, due time.Time, id mail.MessageID) []byte {
	b := binary.BigEndian.AppendUint64(k.DueIndex(era), uint64(max(due.UnixMilli(), 0)))
	return append(b, id...)
}

// Completed returns the key of the history of a message that completed on the day.
func (k *Buffer) Completed(day uint32, id mail.MessageID) []byte {
	b := binary.BigEndian.AppendUint32(append(k.b[:0], Completed), day)
	return append(b, id...)
}

// Retained returns a completed message's key in the index of retained content.
func (k *Buffer) Retained(completedAt time.Time, id mail.MessageID) []byte {
	return k.Timed(Retained, completedAt, id)
}

// Timed returns the key that consists of a prefix, a time and a message ID.
func (k *Buffer) Timed(prefix byte, at time.Time, id mail.MessageID) []byte {
	return append(binary.BigEndian.AppendUint64(append(k.b[:0], prefix), uint64(max(at.UnixMilli(), 0))), id...)
}

// Deduplication returns the storage key for a deduplication key. It is short enough that package rowcache does not
// mistake its end for a message ID.
func (k *Buffer) Deduplication(generation byte, key [16]byte) []byte {
	return append(append(k.b[:0], Deduplication, generation), key[:]...)
}

// ApplicationEvent returns the index key of the n-th application event in a log entry.
func (k *Buffer) ApplicationEvent(day uint32, application, index uint64, n uint32) []byte {
	b := binary.BigEndian.AppendUint32(append(k.b[:0], ApplicationEvent), day)
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, application), index)
	return binary.BigEndian.AppendUint32(b, n)
}

// Totals returns the key of an application's totals of a day.
func (k *Buffer) Totals(day uint32, application uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(append(k.b[:0], Totals), day), application)
}

// ShardKey returns a newly allocated key for the shard's own row.
func ShardKey() []byte { return []byte{shard} }

// UsageKey returns the key of an application's usage within a class of shared entries.
func UsageKey(class byte, application uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{Usage, class}, application)
}

// ChargedKey returns the key of an application's count of idempotency keys in a generation.
func ChargedKey(generation byte, application uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{Charged, generation}, application)
}

// AuditKey returns the key of an audit record.
func AuditKey(class byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{Audit, class}, number)
}

// AuditTimeKey returns an audit record's key in the time index.
func AuditTimeKey(class byte, at time.Time, id uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{AuditTime, class}, ^uint64(max(at.UnixMilli(), 0))), id)
}

// IDKey is Buffer.ID with a newly allocated result.
func IDKey(prefix byte, id mail.MessageID) []byte { return new(Buffer).ID(prefix, id) }

// PendingBounceKey returns the key of a bounce for which a message is retained.
func PendingBounceKey(id, bounce mail.MessageID) []byte {
	return append(IDKey(PendingBounce, id), bounce...)
}

// NumberedKey is Buffer.Numbered with a newly allocated result.
func NumberedKey(prefix byte, id mail.MessageID, n uint32) []byte {
	return new(Buffer).Numbered(prefix, id, n)
}

// DueIndex returns a newly allocated prefix of an era's due index.
func DueIndex(era uint32) []byte { return new(Buffer).DueIndex(era) }

// DueKey returns a newly allocated key for a message in an era's due index.
func DueKey(era uint32, due time.Time, id mail.MessageID) []byte {
	return new(Buffer).Due(era, due, id)
}

// CompletedKey returns a newly allocated key for the history of a message that completed on the day.
func CompletedKey(day uint32, id mail.MessageID) []byte { return new(Buffer).Completed(day, id) }

// DeduplicationKey returns a newly allocated storage key for a deduplication key.
func DeduplicationKey(generation byte, key [16]byte) []byte {
	return new(Buffer).Deduplication(generation, key)
}

// ApplicationEventKey returns a newly allocated key in the application event index.
func ApplicationEventKey(day uint32, application, index uint64, n uint32) []byte {
	return new(Buffer).ApplicationEvent(day, application, index, n)
}

// ParseDue extracts the time and ID from a key of a due index or of retained content.
func ParseDue(k []byte) (due time.Time, id mail.MessageID) {
	k = k[len(k)-8-IDLength:]
	ms := binary.BigEndian.Uint64(k)
	return time.UnixMilli(int64(ms)).UTC(), mail.MessageID(k[8:])
}

// After returns the smallest key greater than k.
func After(k []byte) []byte { return append(k[:len(k):len(k)], 0) }

// DayOf returns the number of days from 1970-01-01 to t, in UTC.
func DayOf(t time.Time) uint32 {
	return uint32(max(t.UnixMilli(), 0) / dayLength.Milliseconds())
}

// DayEnd returns the first moment after the day.
func DayEnd(day uint32) time.Time {
	return time.UnixMilli((int64(day) + 1) * dayLength.Milliseconds()).UTC()
}
