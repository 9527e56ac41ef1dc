package state

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// populated returns a shard with these messages: 1 is due now, 2 is due in an hour, 3 is expanded and claimed,
// 4 is completed, and 5 is an upload.
func populated(t *testing.T) (mapStore, []mail.MessageID) {
	t.Helper()
	s := mapStore{}
	var ids []mail.MessageID
	for n := range 6 {
		ids = append(ids, mail.NewMessageID(epoch, 1, [5]byte{4: byte(n)}))
	}
	accepted := func(n int, due time.Time) *event.Accepted {
		to := []mail.Recipient{{Address: mail.Address{Local: "a", Domain: "x"}}, {Address: mail.Address{Local: "b", Domain: "x"}}}
		return &event.Accepted{
			ID: ids[n], Size: 2, Content: []byte("hi"), Due: due, Subject: "s",
			Envelope: mail.Envelope{Recipients: to},
		}
	}
	into := []event.Child{{Address: mail.Address{Local: "c", Domain: "y"}, Notify: mail.NotifyNever}}
	for _, g := range []event.Group{
		{ID: ids[1], Events: []event.Event{accepted(1, time.Time{})}},
		{ID: ids[2], Events: []event.Event{accepted(2, epoch.Add(time.Hour))}},
		{ID: ids[3], Events: []event.Event{accepted(3, time.Time{})}},
		{ID: ids[3], Events: []event.Event{&event.Expanded{Recipient: 0, Children: into}}},
		{ID: ids[3], Events: []event.Event{&event.Claimed{Number: 1, Recipients: []uint32{2}, By: event.Process{Node: "n1", Boot: 7}}}},
		{ID: ids[4], Events: []event.Event{accepted(4, time.Time{}), &event.Removed{By: "op"}}},
		{ID: ids[5], Events: []event.Event{&event.BodyPart{N: 0, Content: []byte("part")}}},
	} {
		g.At = epoch
		entry := reencode(t, event.Entry{Term: 4, Groups: []event.Group{g}})
		if r := Apply(s, s, 1, 4, entry); !r[0].OK() {
			t.Fatalf("Apply() = %v for %+v, want OK", r, g)
		}
	}
	return s, ids
}

func TestDueIsInOrderAndInPages(t *testing.T) {
	s, ids := populated(t)
	all := []DueRow{{epoch, ids[1]}, {epoch, ids[3]}, {epoch.Add(time.Hour), ids[2]}}
	if got := DueRows(s, DueRow{}, epoch.Add(time.Hour), 10); !reflect.DeepEqual(got, all) {
		t.Errorf("Due() = %v, want %v", got, all)
	}
	if got := DueRows(s, DueRow{}, epoch.Add(time.Hour-1), 10); !reflect.DeepEqual(got, all[:2]) {
		t.Errorf("Due() within the hour = %v, want %v", got, all[:2])
	}
	if got := DueRows(s, DueRow{}, epoch.Add(-time.Millisecond), 10); got != nil {
		t.Errorf("Due() before any due time = %v, want nil", got)
	}
	var after DueRow
	for i := range all {
		page := DueRows(s, after, epoch.Add(time.Hour), 1)
		if !reflect.DeepEqual(page, all[i:i+1]) {
			t.Fatalf("Due() page %d = %v, want %v", i, page, all[i:i+1])
		}
		after = page[0]
	}
	if got := DueRows(s, after, epoch.Add(time.Hour), 1); got != nil {
		t.Errorf("Due() after the last row = %v, want nil", got)
	}
	if got := DueRows(s, DueRow{}, epoch, 0); got != nil {
		t.Errorf("Due() with limit 0 = %v, want nil", got)
	}
	if n := CountDue(s, epoch); n != 2 {
		t.Errorf("CountDue() = %d, want 2", n)
	}
}

func TestLoad(t *testing.T) {
	s, ids := populated(t)
	m, ok := Load(s, ids[3])
	if !ok || m.Accepted.Subject != "s" || m.Accepted.Content != nil || !m.At.Equal(epoch) || m.Attempts != 1 {
		t.Fatalf("Load() = %+v, want subject s, no content and 1 attempt", m)
	}
	if got := m.Recipients[2]; got.Address.String() != "c@y" || got.Notify != mail.NotifyNever || got.Phase != InFlight {
		t.Errorf("expanded recipient = %+v, want c@y with NOTIFY=NEVER in flight", got)
	}
	if got := m.DueAt(epoch); !reflect.DeepEqual(got, []uint32{1}) {
		t.Errorf("DueAt() = %v, want [1]", got)
	}
	if got := m.DueAt(epoch.Add(-1)); got != nil {
		t.Errorf("DueAt() before the due time = %v, want nil", got)
	}
	m.Held = true
	if got := m.DueAt(epoch); got != nil {
		t.Errorf("DueAt() of a held message = %v, want nil", got)
	}
	if _, ok := Load(s, ids[4]); ok {
		t.Error("Load() found a completed message")
	}
}

func TestCurrent(t *testing.T) {
	s, ids := populated(t)
	tests := []struct {
		id     mail.MessageID
		number uint32
		list   []uint32
		want   bool
	}{
		{ids[3], 1, []uint32{2}, true},
		{ids[3], 2, []uint32{2}, false},
		{ids[3], 1, []uint32{1, 2}, false},
		{ids[3], 1, []uint32{3}, false},
		{ids[4], 1, []uint32{0}, false},
	}
	for _, tt := range tests {
		if got := IsCurrentAttempt(s, tt.id, tt.number, tt.list); got != tt.want {
			t.Errorf("IsCurrentAttempt(%s, %d, %v) = %v, want %v", tt.id, tt.number, tt.list, got, tt.want)
		}
	}
}

func TestClaimsAndUploads(t *testing.T) {
	s, ids := populated(t)
	var claims []Claim
	EachClaim(s, func(c Claim) bool { claims = append(claims, c); return true })
	want := Claim{ID: ids[3], Number: 1, Recipients: []uint32{2}, By: event.Process{Node: "n1", Boot: 7}, Term: 4, At: epoch}
	if !reflect.DeepEqual(claims, []Claim{want}) {
		t.Errorf("Claims() = %+v, want only %+v", claims, want)
	}
	var uploads []Upload
	EachUpload(s, func(u Upload) bool { uploads = append(uploads, u); return true })
	if len(uploads) != 1 || uploads[0].ID != ids[5] || !uploads[0].RenewedAt.Equal(epoch) {
		t.Errorf("Uploads() = %+v, want only message 5, renewed at the epoch", uploads)
	}
	if part, ok := Content(s, ids[5], 0); !ok || string(part) != "part" {
		t.Errorf("Content() = %q, want \"part\"", part)
	}
	if _, ok := Content(s, ids[4], 0); ok {
		t.Error("a completed message still has content")
	}
}

func TestOpenAndClosed(t *testing.T) {
	s, ids := populated(t)
	var open []mail.MessageID
	for id, more := mail.MessageID(""), true; more; {
		more = false
		EachQueued(s, id, func(next mail.MessageID) bool {
			open, id, more = append(open, next), next, true
			return false
		})
	}
	if !reflect.DeepEqual(open, ids[1:4]) {
		t.Errorf("EachQueued() = %v, want %v", open, ids[1:4])
	}
	var closed []mail.MessageID
	EachCompletedID(s, func(id mail.MessageID) bool { closed = append(closed, id); return true })
	if !reflect.DeepEqual(closed, ids[4:5]) {
		t.Errorf("EachClosedHistory() = %v, want %v", closed, ids[4:5])
	}
	if days := HistoryDays(s); !reflect.DeepEqual(days, []uint32{keys.DayOf(epoch)}) {
		t.Errorf("Days() = %v, want only the epoch's day", days)
	}
}

func TestHistory(t *testing.T) {
	s, ids := populated(t)
	for id, want := range map[mail.MessageID]string{
		ids[1]: "accepted", ids[3]: "accepted expanded claimed", ids[4]: "accepted removed", ids[5]: "",
	} {
		history, ok := History(s, id)
		var kinds []string
		for _, r := range history {
			kinds = append(kinds, r.Event.Kind().String())
			if r.ID != id || r.Term != 4 || !r.At.Equal(epoch) {
				t.Errorf("History(%s) has the record %+v, want its ID, term 4 and the epoch", id, r)
			}
		}
		if got := strings.Join(kinds, " "); got != want || ok != (want != "") {
			t.Errorf("History(%s) = %q, %v, want %q", id, got, ok, want)
		}
	}
}

// A duplicate is recognized even if the clock that generated its ID was far ahead of the shard's.
func TestDuplicateWithFutureIDIsRecognized(t *testing.T) {
	s := mapStore{}
	id := mail.NewMessageID(epoch.Add(100*24*time.Hour), 1, [5]byte{1})
	a := &event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}}
	apply := func(events ...event.Event) Result {
		g := event.Group{ID: id, At: epoch, Events: events}
		return Apply(s, s, 1, 1, reencode(t, event.Entry{Term: 1, Groups: []event.Group{g}}))[0]
	}
	if r := apply(a, &event.Removed{}); r != Applied {
		t.Fatalf("Apply() = %v, want Applied", r)
	}
	if r := apply(a); r != Duplicate {
		t.Errorf("applying Accepted again = %v, want Duplicate", r)
	}
}

func TestLongRepliesAreTruncatedOnlyInStatus(t *testing.T) {
	s, ids := populated(t)
	text := strings.Repeat("x", 5000)
	failed := &event.Failed{Recipients: []uint32{0}, Attempt: event.Attempt{Reply: mail.Reply{Code: 550, Text: text}}}
	g := event.Group{ID: ids[1], At: epoch, Events: []event.Event{failed}}
	if r := Apply(s, s, 1, 4, event.Entry{Term: 4, Groups: []event.Group{g}}); r[0] != Applied {
		t.Fatalf("Apply() = %v, want Applied", r)
	}
	m, _ := Load(s, ids[1])
	if got := len(m.Recipients[0].Reply.Text); got != maxReplyTextBytes {
		t.Errorf("the reply in the status has %d bytes, want %d", got, maxReplyTextBytes)
	}
	history, _ := History(s, ids[1])
	if got := history[1].Event.(*event.Failed).Attempt.Reply.Text; got != text {
		t.Errorf("the reply in the history has %d bytes, want %d", len(got), len(text))
	}
}

func TestLargeContentIsRefused(t *testing.T) {
	s, ids := populated(t)
	large := make([]byte, event.MaxPartBytes+1)
	a := &event.Accepted{ID: ids[0], Size: int64(len(large)), Content: large, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}}
	for _, e := range []event.Event{a, &event.BodyPart{Content: large}} {
		g := event.Group{ID: ids[0], At: epoch, Events: []event.Event{e}}
		if r := Apply(s, s, 1, 4, event.Entry{Term: 4, Groups: []event.Group{g}}); r[0] != Malformed {
			t.Errorf("applying an oversized %v = %v, want Malformed", e.Kind(), r)
		}
	}
}

// An unreadable row panics, which stops the shard.
func TestDamagedRowsPanic(t *testing.T) {
	panics := func(name string, f func()) {
		t.Helper()
		defer func() {
			if recover() == nil {
				t.Errorf("corrupt %s row: no panic", name)
			}
		}()
		f()
	}
	s, ids := populated(t)
	hold := func(n int, e event.Event) {
		g := event.Group{ID: ids[n], At: epoch, Events: []event.Event{e}}
		Apply(s, s, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})
	}
	s.Set(keys.IDKey(keys.Status, ids[1]), []byte{0xff})
	panics("status", func() { hold(1, &event.Held{}) })
	s.Delete(keys.IDKey(keys.Message, ids[2]))
	panics("birth", func() { Load(s, ids[2]) })
	panics("record", func() { hold(2, &event.Removed{}) })
	big := &event.Accepted{ID: ids[0], Envelope: mail.Envelope{Recipients: make([]mail.Recipient, recipientsPerChunk+1)}}
	hold(0, big)
	s.Delete(keys.NumberedKey(keys.Chunk, ids[0], 1))
	panics("recipients", func() { hold(0, &event.Retried{}) })
	hold(3, &event.Claimed{Number: 2, Recipients: []uint32{1}})
	s.Delete(keys.NumberedKey(keys.Claim, ids[3], 1))
	panics("claim", func() { hold(3, &event.Returned{Number: 1, Recipients: []uint32{2}}) })
	odd := Record{At: epoch, Event: &event.Held{}}
	s.Set(keys.IDKey(keys.Message, ids[3]), codec.Append(nil, &odd, describeRecord))
	panics("history", func() {
		hold(3, &event.Accepted{ID: ids[3], Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}})
	})
	s.Set(keys.ShardKey(), []byte{0})
	panics("shard", func() { ReadCounts(s) })
}

func TestNames(t *testing.T) {
	for r, want := range map[Result]string{0: "none", Applied: "applied", Malformed: "malformed", 99: "result 99"} {
		if r.String() != want {
			t.Errorf("Result(%d).String() = %q, want %q", r, r, want)
		}
		if r.OK() != (r == Applied || r == Duplicate) {
			t.Errorf("%v.OK() = %v, want true only for Applied and Duplicate", r, r.OK())
		}
	}
	for p, want := range map[Phase]string{Pending: "pending", Expanded: "expanded", 99: "phase 99"} {
		if p.String() != want {
			t.Errorf("Phase(%d).String() = %q, want %q", p, p, want)
		}
	}
}

// Every decodable entry is either applied or rejected.
func FuzzFold(f *testing.F) {
	for _, e := range []event.Event{
		&event.Pruned{Day: 3}, &event.Removed{}, &event.Claimed{Number: 1, Recipients: []uint32{0, 1}},
		&event.Accepted{Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 2)}}, &event.BodyPart{N: 1, Content: []byte("x")},
		&event.Expanded{Children: make([]event.Child, 1)}, &event.Delivered{Recipients: []uint32{2}, Attempt: event.Attempt{Number: 1}},
	} {
		id := mail.NewMessageID(epoch, 1, [5]byte{4: 3})
		if a, ok := e.(*event.Accepted); ok {
			a.ID = id
		}
		f.Add(event.Encode(event.Entry{Term: 4, Groups: []event.Group{{ID: id, At: epoch, Events: []event.Event{e}}}}))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := event.Decode(b)
		if err != nil {
			return
		}
		s, _ := populated(t)
		if results := Apply(s, s, 9, 4, e); len(results) != len(e.Groups) {
			t.Fatalf("%d results for %d groups", len(results), len(e.Groups))
		}
		checkInvariants(t, s)
	})
}

// The rows' bytes are frozen: a state outlives the version that wrote it.
func TestRowsAreFrozen(t *testing.T) {
	s, ids := populated(t)
	a := &event.Accepted{ID: ids[0], Size: 1, Content: []byte("x"), Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 17)}}
	attempt := event.Attempt{Number: 1, Host: "mx", Reply: mail.Reply{Code: 450, Enhanced: "4.0.0", Text: "no"}}
	for _, e := range []event.Event{
		a,
		&event.Claimed{Number: 1, Recipients: []uint32{0, 1}, By: event.Process{Node: "n1", Boot: 7}},
		&event.Deferred{Recipients: []uint32{0}, Attempt: attempt, Error: event.ErrorTimeout, Due: epoch.Add(time.Hour)},
		&event.InDoubt{Number: 1, Recipients: []uint32{1}, By: event.Process{Node: "n1", Boot: 7}},
		&event.Claimed{Number: 2, Recipients: []uint32{1}, By: event.Process{Node: "n2", Boot: 7}},
		&event.Warned{Recipients: []uint32{0}, Step: 1},
		&event.Held{By: "op", Reason: "look"},
		&event.Rerouted{By: "op", Hosts: []string{"h1", "h2"}},
	} {
		g := event.Group{ID: ids[0], At: epoch, Events: []event.Event{e}}
		if r := Apply(s, s, 1, 5, event.Entry{Term: 5, Groups: []event.Group{g}}); r[0] != Applied {
			t.Fatalf("Apply() = %v for %+v, want Applied", r, e)
		}
	}
	checkGolden(t, s, "rows.golden")
	free := mail.NewMessageID(epoch, 1, [5]byte{9})
	for _, g := range []event.Group{
		{Events: []event.Event{&event.Suspended{By: "op", Backup: epoch.Add(-time.Hour)}}},
		{ID: ids[0], Events: []event.Event{&event.Resumed{By: "op"}}},
		{ID: free, Events: []event.Event{
			&event.Accepted{ID: free, Size: 1, Content: []byte("x"), Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}}}},
	} {
		g.At = epoch
		if r := Apply(s, s, 1, 5, event.Entry{Term: 5, Groups: []event.Group{g}}); r[0] != Applied {
			t.Fatalf("Apply() = %v for %+v, want Applied", r, g)
		}
	}
	checkGolden(t, s, "rows2.golden")
	owner := mail.Address{Local: "owner", Domain: "x"}
	for _, e := range []*event.Expanded{
		{Recipient: 0, Router: "lists", ExpectedCount: 17, More: true, Children: []event.Child{{Address: owner}},
			Handling: mail.Handling{ErrorsTo: &owner, Add: []string{"List-Id: <x>"}, Remove: []string{"X-*"}, Data: "d"}},
		{Recipient: 2, Router: "aliases", ExpectedCount: 18, Children: []event.Child{{Address: owner, Item: "|cat", SkipHandling: true}},
			Handling: mail.Handling{ErrorsTo: &mail.Address{}}},
		{Recipient: 3, Router: "nowhere", IntentionallyEmpty: true},
	} {
		g := event.Group{ID: ids[0], At: epoch, Events: []event.Event{e}}
		if r := Apply(s, s, 1, 5, reencode(t, event.Entry{Term: 5, Groups: []event.Group{g}})); r[0] != Applied {
			t.Fatalf("Apply() = %v for %+v, want Applied", r, e)
		}
	}
	checkGolden(t, s, "rows3.golden")
}

// checkGolden compares all rows with a golden file.
func checkGolden(t *testing.T, s mapStore, name string) {
	t.Helper()
	var rows strings.Builder
	s.Scan(nil, nil, func(k, v []byte) bool {
		fmt.Fprintf(&rows, "%q %x\n", k, v)
		return true
	})
	file := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(file, []byte(rows.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	compareLines(t, rows.String(), string(want))
}
