package state

import (
	"bytes"
	"strings"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// A message that was imported from a data directory waits like one from a backup. Suspended applies only to a
// whole shard, so such a message is stored as held by importHolder, which every format version can apply, and
// is loaded as suspended. If it is also on hold, the holder's name follows importSeparator.
const (
	importHolder    = "quorumta queue import"
	importSeparator = ", on hold by "
	importReason    = "waits for queue release --restored"
)

// ImportHold returns the event that suspends an imported message. If by is not "", the message is also on hold,
// and stays so when it is resumed.
func ImportHold(by, reason string) *event.Held {
	if by == "" {
		return &event.Held{By: importHolder, Reason: importReason}
	}
	return &event.Held{By: importHolder + importSeparator + by, Reason: reason}
}

// IsImportHold reports whether the event was made by ImportHold.
func IsImportHold(e event.Event) bool {
	held, ok := e.(*event.Held)
	if ok {
		_, ok = parseImportHolder(held.By)
	}
	return ok
}

// IsPaused reports whether ImportHold holds this recipient alone, because only others have been resumed.
func IsPaused(r *Recipient) bool { return r.Hold != nil && r.Hold.By == importHolder }

// parseImportHolder reports whether a stored holder suspends an imported message, and returns who has also put
// the message on hold, or "".
func parseImportHolder(holder string) (by string, imported bool) {
	if holder == importHolder {
		return "", true
	}
	if by, ok := strings.CutPrefix(holder, importHolder+importSeparator); ok {
		return by, true
	}
	return "", false
}

// splitImportHold converts the stored hold of an imported message into a suspension and an ordinary hold.
func (l *loadedMessage) splitImportHold() {
	by, imported := parseImportHolder(l.HeldBy)
	if !imported {
		return
	}
	l.Suspended = true
	l.Held = by != ""
	l.HeldBy = by
	if by == "" {
		l.HoldReason = ""
	}
}

// EventsForImported returns the events that carry out a Held, Released or Resumed on an imported message that is still
// suspended, so that its hold and its suspension stay independent. It returns nil if e applies as it is.
func EventsForImported(r Reader, id mail.MessageID, e event.Event) []event.Event {
	// Most messages are not imported, and a single row can be read without a snapshot.
	if row := readRows(r, keys.IDKey(keys.Status, id))[0]; !bytes.Contains(row, []byte(importHolder)) {
		return nil
	}
	st, s, ok := loadStatus(r, id)
	if !ok {
		return nil
	}
	by, imported := parseImportHolder(st.heldBy)
	if !imported {
		return nil
	}
	switch e := e.(type) {
	case *event.Held:
		if by == "" && len(e.Recipients) == 0 {
			return []event.Event{&event.Released{By: e.By, KeepRecipientHolds: true}, ImportHold(e.By, e.Reason)}
		}
	case *event.Released:
		if len(e.Recipients) == 0 {
			return []event.Event{e, ImportHold("", "")}
		}
	case *event.Resumed:
		events := []event.Event{&event.Released{By: e.By, Reason: e.Reason, KeepRecipientHolds: true}}
		if by != "" {
			events = append(events, &event.Held{By: by, Reason: st.heldReason})
		}
		if s.suspends(st.exemptEra) {
			events = append(events, e)
		}
		return events
	}
	return nil
}

// CountImported returns the number of suspended imported messages, and how many of them CountHeld does not
// count as suspended. It reads the status of every queued message.
func CountImported(r Reader) (all, additional uint64) {
	s := readShard(r)
	holder := []byte(importHolder)
	r.Scan([]byte{keys.Status}, []byte{keys.Status + 1}, func(key, row []byte) bool {
		if !bytes.Contains(row, holder) {
			return true
		}
		st := decodeRow(key, row, describeStatus)
		if _, imported := parseImportHolder(st.heldBy); imported {
			all++
			additional += boolToCount(!s.suspends(st.exemptEra))
		}
		return true
	})
	return all, additional
}
