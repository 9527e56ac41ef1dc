package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// Dump returns the state as text, for debugging and tests. The format may change.
func Dump(r Reader) string {
	var b bytes.Buffer
	c := ReadCounts(r)
	fmt.Fprintf(&b, "time %s\n", formatTime(LastTimestamp(r)))
	fmt.Fprintf(&b, "messages %d, held %d, in flight %d, content %d, uploads %d\n",
		c.Messages, c.Held, c.InFlight, c.ContentBytes, c.Uploads)
	for _, u := range KeysInUse(r) {
		fmt.Fprintf(&b, "encryption key %s: queued %d, retained %d, uploads %d\n", u.Key, u.Queued, u.Retained, u.Uploads)
	}
	if suspension, ok := ReadSuspension(r); ok {
		fmt.Fprintf(&b, "suspended at %s by %q, backup of %s, free %d, held %d\n",
			formatTime(suspension.At), suspension.By, formatTime(suspension.Backup), c.Exempt, c.ExemptHeld)
	}
	for _, row := range DueRows(r, DueRow{}, time.UnixMilli(1<<48-1), 1<<31-1) {
		fmt.Fprintf(&b, "due %s %s\n", formatTime(row.Due), row.ID)
	}
	EachClaim(r, func(c Claim) bool {
		fmt.Fprintf(&b, "claim %s #%d %v by %s/%d term %d at %s\n",
			c.ID, c.Number, c.Recipients, c.By.Node, c.By.Boot, c.Term, formatTime(c.At))
		return true
	})
	EachUpload(r, func(u Upload) bool {
		fmt.Fprintf(&b, "upload %s by %s/%d/%d renewed %s\n",
			u.ID, u.Submitter.Node, u.Submitter.Boot, u.Submitter.Seq, formatTime(u.RenewedAt))
		return true
	})
	r.Scan([]byte{keys.Content}, []byte{keys.Content + 1}, func(k, v []byte) bool {
		fmt.Fprintf(&b, "content %s part %d: %d bytes\n", k[1:1+keys.IDLength], binary.BigEndian.Uint32(k[1+keys.IDLength:]), len(v))
		return true
	})
	eachRetained(r, time.Time{}, func(k RetainedContent) bool {
		fmt.Fprintf(&b, "kept %s since %s, parts %d\n", k.ID, formatTime(k.CompletedAt), k.Parts)
		return true
	})
	EachFailedAfter(r, RetainedContent{}, func(k RetainedContent) bool {
		fmt.Fprintf(&b, "failed %s since %s, parts %d\n", k.ID, formatTime(k.CompletedAt), k.Parts)
		return true
	})
	EachUndelivered(r, "", func(u Undelivered) bool {
		fmt.Fprintf(&b, "undelivered %s since %s, sole holder %t, bounces %v\n", u.ID, formatTime(u.Since), u.SoleHolder, PendingBounces(r, u.ID))
		return true
	})
	EachEntry(r, "", func(n Entry) bool {
		fmt.Fprintf(&b, "note %s=%s at %s until %s by %q: %q\n", n.Key, n.Value, formatTime(n.At), formatTime(n.Until), n.By, n.Reason)
		return true
	})
	r.Scan([]byte{keys.Deduplication}, []byte{keys.Deduplication + 1}, func(k, row []byte) bool {
		s := decodeRow(k, row, describeDedupRow)
		fmt.Fprintf(&b, "key %s of %s at %s, told %v, generation %d\n", bytes.TrimRight(k[2:], "\x00"), s.id, formatTime(s.at), s.acknowledged, k[1])
		return true
	})
	r.Scan([]byte{keys.ApplicationEvent}, []byte{keys.ApplicationEvent + 1}, func(k, row []byte) bool {
		fmt.Fprintf(&b, "told %x: %s record %d\n", k[1:], row[:keys.IDLength], binary.BigEndian.Uint32(row[keys.IDLength:]))
		return true
	})
	EachQueued(r, "", func(id mail.MessageID) bool {
		dumpMessage(&b, r, id)
		return true
	})
	EachCompletedID(r, func(id mail.MessageID) bool {
		fmt.Fprintf(&b, "closed %s\n", id)
		dumpHistory(&b, r, id)
		return true
	})
	return b.String()
}

// dumpMessage prints a queued message with its recipients and history.
func dumpMessage(b *bytes.Buffer, r Reader, id mail.MessageID) {
	m, _ := Load(r, id)
	fmt.Fprintf(b, "message %s at %s, size %d, attempts %d", id, formatTime(m.At), m.Accepted.Size, m.Attempts)
	if m.Held {
		fmt.Fprintf(b, ", held by %q: %q", m.HeldBy, m.HoldReason)
	}
	if m.Suspended {
		b.WriteString(", suspended")
	}
	if len(m.Hosts) > 0 {
		fmt.Fprintf(b, ", to %s", strings.Join(m.Hosts, " "))
	}
	b.WriteByte('\n')
	for i := range m.Recipients {
		dumpRecipient(b, i, &m.Recipients[i])
	}
	dumpHistory(b, r, id)
}

// dumpRecipient prints the status of recipient i on one line.
func dumpRecipient(b *bytes.Buffer, i int, r *Recipient) {
	fmt.Fprintf(b, "  %d <%s> %s", i, r.Address, r.Phase)
	if r.Attempt > 0 {
		fmt.Fprintf(b, " #%d", r.Attempt)
	}
	if !r.Due.IsZero() {
		fmt.Fprintf(b, ", due %s", formatTime(r.Due))
	}
	if r.Tries > 0 {
		fmt.Fprintf(b, ", tries %d since %s", r.Tries, formatTime(r.FirstFailed))
	}
	if r.Error != event.ErrorNone || r.Reply.Code != 0 {
		fmt.Fprintf(b, ", error %d from %q: %s", r.Error, r.Host, r.Reply)
	}
	if r.InDoubtCount > 0 {
		fmt.Fprintf(b, ", doubts %d", r.InDoubtCount)
	}
	if r.WarningCount > 0 {
		fmt.Fprintf(b, ", warned %d", r.WarningCount)
	}
	if r.Hold != nil {
		fmt.Fprintf(b, ", held by %q: %q", r.Hold.By, r.Hold.Reason)
	}
	if r.Reroute != nil {
		fmt.Fprintf(b, ", to %s", strings.Join(r.Reroute.Hosts, " "))
	}
	b.WriteByte('\n')
}

// dumpHistory prints one line per record of a message's history.
func dumpHistory(b *bytes.Buffer, r Reader, id mail.MessageID) {
	history, _ := History(r, id)
	for _, record := range history {
		fmt.Fprintf(b, "  - %s term %d: %s\n", formatTime(record.At), record.Term, record.Event.Kind())
	}
}

// formatTime formats t in UTC with milliseconds.
func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
