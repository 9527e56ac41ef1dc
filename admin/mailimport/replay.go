package mailimport

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/fallback"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// replica is the state of a shard after its log has been applied in memory. It implements state.Reader and
// state.Writer. Once replay has returned, it is safe for concurrent reading.
type replica struct {
	shard *storedShard
	// logOnly ignores the stored state.
	logOnly bool
	// file has the content if the replica was built from the fallback queue, and is otherwise nil.
	file *fallback.File

	// changed holds the rows that the log has written. hidden and hiddenRanges mask stored rows.
	changed      state.MemoryRows
	hidden       map[string]bool
	hiddenRanges [][2]string
	// contentAt maps the key of each part in the log to its entry. The content itself stays on disk.
	contentAt map[string]uint64
	// index is that of the entry being applied.
	index uint64
	// partial lists messages that were accepted in the log although some of their parts are missing.
	partial map[mail.MessageID]bool
	// orphans holds the deliveries and removals in the log that concern messages from before its beginning, as on a
	// witness.
	orphans map[mail.MessageID][]state.Record
}

// newReplica returns a replica to which nothing has been applied.
func newReplica(shard *storedShard, logOnly bool) *replica {
	return &replica{
		shard: shard, logOnly: logOnly,
		hidden: map[string]bool{}, contentAt: map[string]uint64{}, partial: map[mail.MessageID]bool{},
		orphans: map[mail.MessageID][]state.Record{},
	}
}

// replay applies a shard's log to its stored state or, with logOnly, to an empty one. It includes entries that
// may not have been committed, since their clients may have been acknowledged.
func replay(shard *storedShard, logOnly bool) *replica {
	r := newReplica(shard, logOnly)
	var applied uint64
	if !logOnly {
		applied = shard.Applied()
	}
	if _, ok := r.Get(keys.ShardKey()); !ok { // a witness may count entries as applied without storing their effects
		applied = 0
	}
	for l := range shard.Entries(applied) {
		entry, err := event.Decode(l.Data)
		if err != nil {
			shard.addProblem(fmt.Errorf("cannot decode log entry %d, which a newer version may have written: %w", l.Index, err))
			continue
		}
		r.index = l.Index
		for _, g := range entry.Groups {
			if err := r.apply(l.Term, event.Entry{Term: entry.Term, Groups: []event.Group{g}}); err != nil {
				shard.addProblem(fmt.Errorf("cannot apply log entry %d: %w", l.Index, err))
			}
		}
	}
	r.changed.Scan(nil, nil, func(_, _ []byte) bool { return false }) // sorts the keys, so that later scans only read
	return r
}

// apply applies an entry with one group, unless the group concerns no message. It notes messages with missing parts in
// r.partial, and deliveries and removals of unknown messages in r.orphans.
func (r *replica) apply(term uint64, e event.Entry) (err error) {
	defer recoverStateError(&err)
	g := e.Groups[0]
	if g.ID == "" || len(g.Events) == 0 ||
		slices.Contains([]event.Kind{
			event.KindEntrySet, event.KindEntryDeleted, event.KindEntriesFenced, event.KindAudited, event.KindTotalsCopied, event.KindTotalsArchived,
		}, g.Events[0].Kind()) {
		return nil
	}
	switch state.Apply(r, r, r.index, term, e)[0] {
	case state.MissingParts:
		if g.Events[0].Kind() == event.KindAccepted {
			r.partial[g.ID] = true
		}
	case state.UnknownMessage:
		for _, ev := range g.Events {
			// A failure does not count, because its DSN was rejected along with it. Nor does a removal that
			// replaces the message with another.
			if ev.Kind() == event.KindDelivered || (ev.Kind() == event.KindRemoved && len(g.Events) == 1) {
				r.orphans[g.ID] = append(r.orphans[g.ID], state.Record{Event: ev})
			}
		}
	}
	return nil
}

// recoverStateError must be deferred. It converts the panic with which package state reports inconsistent rows to an error.
func recoverStateError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("the stored data is inconsistent: %v", p)
	}
}

// isStored reports whether the stored state still determines a row.
func (r *replica) isStored(key string) bool {
	return !r.logOnly && !r.hidden[key] &&
		!slices.ContainsFunc(r.hiddenRanges, func(span [2]string) bool { return key >= span[0] && key < span[1] })
}

// Get implements state.Reader.
func (r *replica) Get(key []byte) ([]byte, bool) {
	if value, ok := r.changed.Get(key); ok || !r.isStored(string(key)) {
		return value, ok
	}
	return r.shard.Get(key)
}

// Scan implements state.Reader.
func (r *replica) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	for _, key := range r.keys(lo, hi) {
		if value, ok := r.Get([]byte(key)); ok && !f([]byte(key), value) {
			return
		}
	}
}

// keys returns the keys in [lo, hi), in ascending order.
func (r *replica) keys(lo, hi []byte) (all []string) {
	if !r.logOnly {
		all = slices.DeleteFunc(r.shard.Keys(lo, hi), func(key string) bool { return !r.isStored(key) })
	}
	r.changed.Scan(lo, hi, func(key, _ []byte) bool {
		all = append(all, string(key))
		return true
	})
	slices.Sort(all)
	return slices.Compact(all)
}

// Set implements state.Writer.
func (r *replica) Set(key, value []byte) {
	if key[0] == keys.Content {
		r.contentAt[string(key)] = r.index
		return
	}
	r.changed.Set(key, value)
}

// Insert implements state.Writer.
func (r *replica) Insert(key, value []byte) { r.Set(key, value) }

// Delete implements state.Writer.
func (r *replica) Delete(key []byte) {
	r.changed.Delete(key)
	delete(r.contentAt, string(key))
	if !r.logOnly {
		r.hidden[string(key)] = true
	}
}

// DeleteRange implements state.Writer.
func (r *replica) DeleteRange(lo, hi []byte) {
	r.changed.DeleteRange(lo, hi)
	r.hiddenRanges = append(r.hiddenRanges, [2]string{string(lo), string(hi)})
}

// messageIDs returns the dead letters and the queued messages, including those of which only a part is left, in ascending order.
func (r *replica) messageIDs() []mail.MessageID {
	found := maps.Clone(r.partial)
	for _, kind := range []byte{keys.Message, keys.Status, keys.Upload} {
		for _, key := range r.keys([]byte{kind}, []byte{kind + 1}) {
			found[mail.MessageID(key[1:])] = true
		}
	}
	for _, key := range r.keys([]byte{keys.Undelivered}, []byte{keys.Undelivered + 1}) {
		if id := mail.MessageID(key[1:]); r.isDeadLetter(id) {
			found[id] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// isUnfinished reports whether the replica has parts of a message, but no sign that it was accepted.
func (r *replica) isUnfinished(id mail.MessageID) bool {
	_, uploading := r.Get(keys.IDKey(keys.Upload, id))
	_, queued := r.Get(keys.IDKey(keys.Status, id))
	return uploading && !queued && !r.partial[id]
}

// hasCompleted reports whether the replica shows that a message has left the queue, and is no dead letter.
func (r *replica) hasCompleted(id mail.MessageID) bool {
	history, err := r.history(id)
	_, queued := r.Get(keys.IDKey(keys.Message, id))
	return err == nil && len(history) > 0 && !queued && !r.isDeadLetter(id)
}

// history returns a message's history, or nil if it has none.
func (r *replica) history(id mail.MessageID) (history []state.Record, err error) {
	defer recoverStateError(&err)
	history, _ = state.History(r, id)
	return history, nil
}

// status returns a queued message or a dead letter with its delivery status. The recipients in dead are queued again.
func (r *replica) status(id mail.MessageID, history []state.Record, dead []uint32) (m *state.Message, err error) {
	defer recoverStateError(&err)
	m, ok := state.Load(r, id)
	if _, queued := r.Get(keys.IDKey(keys.Message, id)); !queued && len(dead) > 0 {
		m = completedStatus(history)
	} else if !ok {
		return nil, errors.New("its delivery status is missing")
	}
	for _, n := range dead {
		m.Recipients[n].Phase = state.Pending
	}
	return m, nil
}

// part returns part n of a message's content.
func (r *replica) part(id mail.MessageID, n uint32) ([]byte, error) {
	if r.file != nil {
		return r.file.Part(id, n)
	}
	key := keys.NumberedKey(keys.Content, id, n)
	if index, ok := r.contentAt[string(key)]; ok {
		return r.partInLog(index, id, n)
	}
	content, ok, err := r.shard.Read(key)
	if err == nil && !ok {
		err = errors.New("it is missing")
	}
	return content, err
}

// partInLog returns part n of a message's content from a log entry.
func (r *replica) partInLog(index uint64, id mail.MessageID, n uint32) ([]byte, error) {
	data, err := r.shard.Entry(index)
	if err != nil {
		return nil, err
	}
	entry, err := event.Decode(data)
	if err != nil {
		return nil, err
	}
	for _, g := range entry.Groups {
		for _, e := range g.Events {
			if part, ok := e.(*event.BodyPart); ok && g.ID == id && part.N == n {
				return part.Content, nil
			}
			if a, ok := e.(*event.Accepted); ok && a.ID == id && a.Parts == 0 {
				return a.Content, nil
			}
		}
	}
	return nil, fmt.Errorf("it is not in log entry %d", index)
}
