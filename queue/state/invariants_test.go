package state

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/state/keys"
)

// failer is a *testing.T or a *rapid.T.
type failer interface {
	Helper()
	Fatalf(string, ...any)
}

// checkInvariants compares every index and counter with the rows that it describes.
func checkInvariants(t failer, s mapStore) {
	t.Helper()
	checkScans(t, s)
	var c Counts
	owners := map[mail.MessageID]uint32{} // parts of content
	due := map[DueRow]bool{}
	flights := map[flight]string{}
	var heldBack, waiting uint64
	EachQueued(s, "", func(id mail.MessageID) bool {
		m, _ := Load(s, id)
		checkMessage(t, s, id, m)
		c.Messages++
		c.ContentBytes += uint64(m.Accepted.Size)
		owners[id] = max(m.Accepted.Parts, 1)
		var earliest time.Time
		inFlight, anyHeld := uint64(0), m.Held // some: the message or a recipient is held
		for i, r := range m.Recipients {
			switch r.Phase {
			case Pending:
				if earliest.IsZero() || r.Due.Before(earliest) {
					earliest = r.Due
				}
			case InFlight:
				inFlight = 1
				flights[flight{id, r.Attempt}] += fmt.Sprint(i, " ")
			case Held:
				anyHeld = true
			}
		}
		c.InFlight += inFlight
		st, _ := readRow(s, keys.IDKey(keys.Status, id), describeStatus)
		if free := readShard(s).era; free > 0 && st.exemptEra == free {
			c.Exempt++
			if anyHeld {
				c.ExemptHeld++
			}
		}
		if m.Suspended {
			waiting++
		}
		if m.Suspended || anyHeld {
			heldBack++
		}
		if anyHeld {
			c.Held++
		}
		if !m.Held && !earliest.IsZero() && !m.Suspended {
			due[DueRow{earliest, id}] = true
		}
		return true
	})
	EachUpload(s, func(u Upload) bool {
		c.Uploads++
		owners[u.ID] = 0
		return true
	})
	if got := ReadCounts(s); got != c {
		t.Fatalf("the counters are %+v, a scan counts %+v", got, c)
	}
	held, suspended := CountHeld(s)
	if held != heldBack || suspended != waiting {
		t.Fatalf("%d held and suspended, %d of them suspended; a scan counts %d and %d", held, suspended, heldBack, waiting)
	}
	if IsEmpty(s) != (c.Messages == 0 && c.Uploads == 0 && len(HistoryDays(s)) == 0 &&
		countNotes(s) == 0 && !HasRetained(s, time.Time{}) && OldestFailed(s).IsZero()) {
		t.Fatalf("Empty() = %v, which contradicts the counts %+v", IsEmpty(s), c)
	}
	if n := CountDue(s, time.UnixMilli(1<<48-1)); n != uint64(len(due)) {
		t.Fatalf("%d are due, a scan counts %d", n, len(due))
	}
	for _, row := range DueRows(s, DueRow{}, time.UnixMilli(1<<48-1), 1<<30) {
		if !due[row] {
			t.Fatalf("%v is in the due index, but is not due", row)
		}
		delete(due, row)
	}
	if len(due) > 0 {
		t.Fatalf("%v are not in the due index", due)
	}
	claims := len(flights)
	EachClaim(s, func(c Claim) bool {
		list := ""
		for _, n := range slices.Sorted(slices.Values(c.Recipients)) {
			list += fmt.Sprint(n, " ")
		}
		if claims--; list == "" || flights[flight{c.ID, c.Number}] != list || c.At.IsZero() || c.Term == 0 {
			t.Fatalf("claim %+v does not match the recipients in flight", c)
		}
		return true
	})
	if claims != 0 {
		t.Fatalf("%d claims are not in the index", claims)
	}
	checkContent(t, s, owners)
}

// flight names an attempt.
type flight struct {
	id     mail.MessageID
	number uint32
}

func checkMessage(t failer, s mapStore, id mail.MessageID, m *Message) {
	t.Helper()
	open := false
	for i, r := range m.Recipients {
		open = open || r.Phase.IsQueued()
		waits := r.Phase == Pending || r.Phase == Held
		if waits == r.Due.IsZero() || r.Attempt > m.Attempts {
			t.Fatalf("%s: recipient %d is inconsistent: %+v with %d attempts", id, i, r, m.Attempts)
		}
	}
	if !open {
		t.Fatalf("%s is queued, but has no queued recipient", id)
	}
	if _, ok := Content(s, id, max(m.Accepted.Parts, 1)-1); !ok {
		t.Fatalf("%s has no content", id)
	}
	if m.Accepted.Content != nil {
		t.Fatalf("the Accepted of %s carries its content", id)
	}
	st, _ := readRow(s, keys.IDKey(keys.Status, id), describeStatus)
	if h, ok := History(s, id); !ok || len(h) != int(st.recordCount) {
		t.Fatalf("%s has %d records, want %d", id, len(h), st.recordCount)
	}
}

// checkContent looks for orphaned rows.
func checkContent(t failer, s mapStore, owners map[mail.MessageID]uint32) {
	t.Helper()
	eachStoredContent(s, func(k RetainedContent) bool {
		_, open := owners[k.ID]
		if _, whole := Content(s, k.ID, k.Parts-1); open || !whole {
			t.Fatalf("the content of %s is listed as kept; open: %t, whole: %t", k.ID, open, whole)
		}
		owners[k.ID] = k.Parts
		return true
	})
	for k := range s {
		if len(k) == 1 {
			continue
		}
		switch id := mail.MessageID(k[1:min(len(k), 21)]); k[0] {
		case keys.Content:
			parts, ok := owners[id]
			if n := binary.BigEndian.Uint32([]byte(k[21:])); !ok || parts > 0 && n >= parts {
				t.Fatalf("content row %q is orphaned", k)
			}
		case keys.History, keys.Message, keys.Chunk, keys.Section:
			if _, ok := s.Get(keys.IDKey(keys.Status, id)); !ok {
				t.Fatalf("row %q belongs to no queued message", k)
			}
		case keys.Completed:
			if _, ok := s.Get(keys.IDKey(keys.Status, mail.MessageID(k[5:]))); ok {
				t.Fatalf("%q is both queued and completed", k)
			}
		}
	}
}

// countNotes counts the shared entries that can be looked up by key.
func countNotes(s mapStore) int {
	count := 0
	EachEntry(s, "", func(n Entry) bool {
		if found, ok := LoadEntry(s, n.Key); ok && found == n {
			count++
		}
		return true
	})
	return count
}
