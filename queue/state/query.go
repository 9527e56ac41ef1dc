package state

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// RowCache is an optional interface of a Reader that caches rows. It is safe for concurrent use.
type RowCache interface {
	// GetCached returns a consistent set of rows, with nil for those that do not exist. ok is false unless it can
	// supply all of them. The rows must not be modified.
	GetCached(keys ...[]byte) (rows [][]byte, ok bool)
	// SetDecoded caches the decoded form of a row for as long as the row is cached. Decoded returns it, or nil.
	SetDecoded(key, row []byte, decoded any)
	Decoded(key, row []byte) any
}

// readRows returns the rows for the keys, from the cache if possible. Missing rows are nil.
func readRows(r Reader, keys ...[]byte) [][]byte {
	if c, ok := r.(RowCache); ok {
		if rows, ok := c.GetCached(keys...); ok {
			return rows
		}
	}
	rows := make([][]byte, len(keys))
	for i, key := range keys {
		row, ok := r.Get(key)
		if ok && row == nil {
			row = []byte{}
		}
		rows[i] = row
	}
	return rows
}

// Load returns a queued message. The slices in its Accepted field are shared and must not be modified.
func Load(r Reader, id mail.MessageID) (*Message, bool) {
	m, ok := load(r, id)
	if ok {
		TimelineOf(r).convertMessage(m)
	}
	return m, ok
}

// load is Load without the conversion of timestamps. If r is a RowCache, it caches the decoded message there.
func load(r Reader, id mail.MessageID) (*Message, bool) {
	key := keys.IDKey(keys.Status, id)
	rows := readRows(r, key, keys.IDKey(keys.Message, id), keys.ShardKey())
	if rows[0] == nil { // rows holds the status, the message and the shard's row, in that order
		return nil, false
	}
	s := decodeShard(r, rows[2])
	cache, cached := r.(RowCache)
	if cached {
		if decoded, ok := cache.Decoded(key, rows[0]).(*loadedMessage); ok {
			return decoded.clone().message(s), true
		}
	}
	st := decodeRow(key, rows[0], describeStatus)
	if cached && st.recipients.IsChunked() { // the other rows must come from the same snapshot
		return load(struct{ Reader }{r}, id) // hides the cache
	}
	l := assembleMessage(r, id, &st, rows[1])
	if !cached {
		return l.message(s), true
	}
	cache.SetDecoded(key, rows[0], l)
	return l.clone().message(s), true
}

// loadedMessage is a decoded message and the number of the suspension from which it is exempt.
type loadedMessage struct {
	Message
	exemptEra uint32
}

// clone returns a copy of l with its own recipients.
func (l *loadedMessage) clone() *loadedMessage {
	c := *l
	c.Recipients = slices.Clone(c.Recipients)
	return &c
}

// message returns the message, with Suspended set from the shard's current state. It modifies l.
func (l *loadedMessage) message(s *shardRow) *Message {
	l.Suspended = l.Suspended || s.suspends(l.exemptEra)
	return &l.Message
}

// assembleMessage builds a message from its status and its encoded Accepted record.
func assembleMessage(r Reader, id mail.MessageID, st *messageStatus, record []byte) *loadedMessage {
	accepted := decodeAccepted(id, record)
	st.recipients.Bind(id, rowSource{Rows: r, Decoder: new(codec.Fields)})
	return assemblePart(st, &accepted, 0, math.MaxUint32)
}

// decodeAccepted decodes the Accepted record of a queued message.
func decodeAccepted(id mail.MessageID, record []byte) Record {
	if record == nil {
		panic("internal error: the envelope of message " + string(id) + " is missing from the queue's database")
	}
	return decodeRow(keys.IDKey(keys.Message, id), record, describeRecord)
}

// assemblePart builds a message that has up to limit of its recipients, starting at first. The recipient list must be bound.
func assemblePart(st *messageStatus, accepted *Record, first, limit uint32) *loadedMessage {
	l := &loadedMessage{exemptEra: st.exemptEra,
		Accepted: *accepted.Event.(*event.Accepted), At: accepted.At, Recipients: st.recipients.Recipients(first, limit),
		Attempts: st.attempts, Held: st.held, HeldBy: st.heldBy, HoldReason: st.heldReason, Hosts: st.hosts, Reroutes: st.reroutes}
	enveloped := l.Accepted.Envelope.Recipients
	for i := range min(len(l.Recipients), len(enveloped)-int(first)) {
		l.Recipients[i].Recipient = enveloped[int(first)+i]
	}
	l.splitImportHold()
	l.MarkHeldIfAllHeld()
	return l
}

// ReleaseTime returns when delivery starts: the acceptance time, or the later time that the sender requested.
// Delays are measured from then.
func (m *Message) ReleaseTime() time.Time {
	if m.Accepted.Due.After(m.At) {
		return m.Accepted.Due
	}
	return m.At
}

// DueAt returns the recipients that can be claimed at now.
func (m *Message) DueAt(now time.Time) []uint32 {
	var list []uint32
	if m.Held || m.Suspended {
		return nil
	}
	for i := range m.Recipients {
		if r := &m.Recipients[i]; r.Phase == Pending && !r.Due.After(now) {
			list = append(list, uint32(i))
		}
	}
	return list
}

// IsCurrentAttempt reports whether all of the recipients are in flight in the given attempt, and the message is neither
// held nor suspended. It is the fencing check before the final dot, and reads only these recipients' rows.
func IsCurrentAttempt(r Reader, id mail.MessageID, number uint32, recipients []uint32) bool {
	st, s, ok := loadStatus(r, id)
	if !ok || st.held || s.suspends(st.exemptEra) {
		return false
	}
	for _, n := range recipients {
		if p, ok := st.recipients.At(n); !ok || number == 0 || p.InFlightAttempt() != number || p.Hold != nil {
			return false
		}
	}
	return true
}

// DueRows returns up to limit rows of the due index, in order, that follow after and are due at or before until. A
// zero after starts at the beginning.
func DueRows(r Reader, after DueRow, until time.Time, limit int) []DueRow {
	var rows []DueRow
	if limit <= 0 {
		return nil
	}
	s := readShard(r)
	indexes := s.activeEras()
	timeline := TimelineOf(r)
	for _, era := range indexes {
		remaining := limit
		scanDue(r, era, after, until, func(k []byte) bool {
			due, id := keys.ParseDue(k)
			rows = append(rows, DueRow{Due: timeline.dueToWall(due), ID: id})
			remaining--
			return remaining > 0
		})
	}
	if len(indexes) > 1 {
		slices.SortFunc(rows, func(a, b DueRow) int {
			return cmp.Or(a.Due.Compare(b.Due), cmp.Compare(a.ID, b.ID))
		})
	}
	return rows[:min(len(rows), limit)]
}

// CountDue counts the messages that are due at or before until.
func CountDue(r Reader, until time.Time) uint64 {
	var n uint64
	s := readShard(r)
	for _, era := range s.activeEras() {
		scanDue(r, era, DueRow{}, until, func([]byte) bool { n++; return true })
	}
	return n
}

// scanDue calls f for the keys of a due index that follow from and are due at or before until. era selects the index:
// that of the messages exempt from the suspension with this number, or 0 for all other messages.
func scanDue(r Reader, era uint32, from DueRow, until time.Time, f func(key []byte) bool) {
	lo := keys.DueIndex(era)
	timeline := TimelineOf(r)
	if from != (DueRow{}) {
		lo = keys.After(keys.DueKey(era, timeline.dueToStampRoundedUp(from.Due), from.ID))
	}
	hi := keys.DueKey(era, timeline.dueToStamp(until).Add(time.Millisecond), "")
	catchingUp := until.Before(timeline.End())
	r.Scan(lo, hi, func(k, _ []byte) bool { return (catchingUp && isScheduledAfter(r, k, until)) || f(k) })
}

// isScheduledAfter reports whether a key of the due index is the release time of scheduled mail that
// lies after until. Release times are wall-clock time, so they sort too early among timestamps
// that are ahead.
func isScheduledAfter(r Reader, key []byte, until time.Time) bool {
	due, id := keys.ParseDue(key)
	if !due.After(until) {
		return false
	}
	accepted, ok := readRow(r, keys.IDKey(keys.Message, id), describeRecord)
	return ok && isReleaseTime(due, accepted.Event.(*event.Accepted))
}

// EachClaim calls f for each attempt in progress, ordered by message ID and attempt number.
func EachClaim(r Reader, f func(Claim) bool) {
	r.Scan([]byte{keys.Claim}, []byte{keys.Claim + 1}, func(k, row []byte) bool {
		c := decodeRow(k, row, describeClaim)
		c.ID = mail.MessageID(k[1 : 1+keys.IDLength])
		c.Number = binary.BigEndian.Uint32(k[1+keys.IDLength:])
		return f(c)
	})
}

// Content returns part n of a queued message, an upload or retained content. A message without parts is stored
// as part 0.
func Content(r Reader, id mail.MessageID, n uint32) ([]byte, bool) {
	b := readRows(r, keys.NumberedKey(keys.Content, id, n))[0]
	return b, b != nil
}

// History returns the records of a queued or completed message, in log order. The history of an abandoned ID
// is its Abandoned event.
func History(r Reader, id mail.MessageID) ([]Record, bool) {
	var history []Record
	timeline := TimelineOf(r)
	add := func(k, row []byte) bool {
		record := timeline.ConvertRecord(decodeRow(k, row, describeRecord))
		record.ID = id
		history = append(history, record)
		return true
	}
	accepted := keys.IDKey(keys.Message, id)
	if row, ok := r.Get(accepted); ok {
		add(accepted, row)
		r.Scan(keys.NumberedKey(keys.History, id, 0), keys.After(keys.NumberedKey(keys.History, id, 1<<32-1)), add)
		return history, true
	}
	completedRecords, ok := readCompletedHistory(r, id)
	if !ok {
		return nil, false
	}
	for _, row := range completedRecords.rows {
		add(accepted, row)
	}
	return history, true
}

// EachQueued calls f for each queued message with an ID greater than after, in ascending order.
func EachQueued(r Reader, after mail.MessageID, f func(mail.MessageID) bool) {
	lo := []byte{keys.Status}
	if after != "" {
		lo = keys.After(keys.IDKey(keys.Status, after))
	}
	r.Scan(lo, []byte{keys.Status + 1}, func(k, _ []byte) bool { return f(mail.MessageID(k[1:])) })
}

// EachQueuedFrom calls f for each queued message with an ID in [lo, hi). The upper bound avoids scanning the
// tombstones of later messages.
func EachQueuedFrom(r Reader, lo, hi mail.MessageID, f func(mail.MessageID) bool) {
	r.Scan(keys.IDKey(keys.Status, lo), keys.IDKey(keys.Status, hi), func(k, _ []byte) bool { return f(mail.MessageID(k[1:])) })
}

// EachCompletedID calls f for each ID with a completed history, including abandoned IDs, ordered by day and ID.
func EachCompletedID(r Reader, f func(mail.MessageID) bool) {
	r.Scan([]byte{keys.Completed}, []byte{keys.Completed + 1}, func(k, _ []byte) bool {
		return f(mail.MessageID(k[5:]))
	})
}

// CompletedMessage is a completed message. It is valid only during the callback that receives it.
type CompletedMessage struct {
	ID  mail.MessageID
	key []byte
	row []byte
	// timeline converts the times of its records.
	timeline Timeline
}

// EachCompleted calls f for each message that completed on the day and has an ID in [lo, hi), in ascending order.
func EachCompleted(r Reader, day uint32, lo, hi mail.MessageID, f func(CompletedMessage) bool) {
	timeline := TimelineOf(r)
	r.Scan(keys.CompletedKey(day, lo), keys.CompletedKey(day, hi), func(k, row []byte) bool {
		return f(CompletedMessage{ID: mail.MessageID(k[5:]), key: k, row: row, timeline: timeline})
	})
}

// History decodes the message's history records.
func (p CompletedMessage) History() []Record {
	completedRecords := decodeRow(p.key, p.row, describeHistoryRow)
	return appendRecords(nil, p.timeline, p.ID, completedRecords.rows)
}

// appendRecords decodes history records of a message, and appends them to history.
func appendRecords(history []Record, timeline Timeline, id mail.MessageID, rows [][]byte) []Record {
	history = slices.Grow(history, len(rows))
	key := []byte(id)
	for _, row := range rows {
		record := timeline.ConvertRecord(decodeRow(key, row, describeRecord))
		record.ID = id
		history = append(history, record)
	}
	return history
}

// LastRecordAt returns the time of the message's last history record.
func (p CompletedMessage) LastRecordAt() time.Time {
	completedRecords := decodeRow(p.key, p.row, describeHistoryRow)
	return p.timeline.ToWall(decodeRow(p.key, completedRecords.rows[len(completedRecords.rows)-1], describeRecord).At)
}

// ReadCounts returns the shard's counters.
func ReadCounts(r Reader) Counts {
	row := readRows(r, keys.ShardKey())[0]
	if row == nil {
		return Counts{}
	}
	s := decodeRow(keys.ShardKey(), row, describeShard)
	return s.counts
}

// IsEmpty reports whether the shard has no queued messages, uploads, history, shared entries or retained
// content, and no daily totals that exist only here.
func IsEmpty(r Reader) bool {
	s := readShard(r)
	if s.totals.ArchivedVersion != s.totals.Version || !OldestFailed(r).IsZero() {
		return false
	}
	return s.counts.Messages == 0 && s.counts.Uploads == 0 && len(s.days) == 0 &&
		!hasNonTimelineEntries(r) && !HasRetained(r, time.Time{}) && ReadAuditLog(r).Last == 0
}

// LastTimestamp returns the newest timestamp of any applied group, as it is stored. A leader uses none
// below it (PROTOCOL 20).
func LastTimestamp(r Reader) time.Time { return readShard(r).lastTimestamp }

// HistoryDays returns the days that have completed history, in ascending order.
func HistoryDays(r Reader) []uint32 { return readShard(r).days }

// readShard returns the shard's row, or the zero value for a new shard.
func readShard(r Reader) shardRow {
	if s, ok := readRow(r, keys.ShardKey(), describeShard); ok {
		return *s
	}
	return shardRow{}
}

// EachUpload calls f for each unfinished upload, in ID order.
func EachUpload(r Reader, f func(Upload) bool) {
	timeline := TimelineOf(r)
	r.Scan([]byte{keys.Upload}, []byte{keys.Upload + 1}, func(k, row []byte) bool {
		u := decodeRow(k, row, describeUpload)
		return f(Upload{ID: mail.MessageID(k[1:]), RenewedAt: timeline.ToWall(u.renewedAt), Submitter: u.submitter})
	})
}
