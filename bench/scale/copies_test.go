package scale

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"quorumta/cluster/store/backup"
	"quorumta/cluster/store/snapshot"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

var epoch = time.Date(2026, 11, 23, 15, 0, 0, 0, time.UTC)

// memory is a shard's state.
type memory map[string][]byte

func (m memory) Get(key []byte) ([]byte, bool) { v, ok := m[string(key)]; return slices.Clone(v), ok }

func (m memory) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	var keys []string
	for k := range m {
		if k >= string(lo) && (hi == nil || k < string(hi)) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	for _, k := range keys {
		if !f([]byte(k), slices.Clone(m[k])) {
			return
		}
	}
}

func (m memory) Set(key, value []byte)    { m[string(key)] = append([]byte{}, value...) }
func (m memory) Insert(key, value []byte) { m.Set(key, value) }
func (m memory) Delete(key []byte)        { delete(m, string(key)) }
func (m memory) DeleteRange(lo, hi []byte) {
	maps.DeleteFunc(m, func(k string, _ []byte) bool { return k >= string(lo) && k < string(hi) })
}

func (m memory) apply(t *testing.T, groups ...event.Group) {
	t.Helper()
	for _, r := range state.Apply(m, m, 1, 4, event.Entry{Term: 4, Groups: groups}) {
		if !r.OK() {
			t.Fatalf("Fold returned %v, want success", r)
		}
	}
}

// messageEvents returns the events of a message that is accepted, claimed and deferred. n determines its size,
// recipient count and due time.
func messageEvents(n uint64, id mail.MessageID) []event.Group {
	text := bytes.Repeat([]byte{'a' + byte(n)}, 100*int(n+1))
	a := &event.Accepted{
		ID: id, Submitter: event.Submitter{Process: event.Process{Node: "n1", Boot: 7}, Seq: n},
		Size: int64(len(text)), Content: text, Subject: "about " + string(id),
		Envelope: mail.Envelope{From: mail.Address{Local: "s", Domain: "x"}},
	}
	all := []uint32{}
	for i := range 20 * (uint32(n) + 1) {
		a.Envelope.Recipients = append(a.Envelope.Recipients, mail.Recipient{Address: mail.Address{Local: "r", Domain: "y"}})
		all = append(all, i)
	}
	return []event.Group{
		{ID: id, At: epoch, Events: []event.Event{a}},
		{ID: id, At: epoch, Events: []event.Event{&event.Claimed{Number: 1, Recipients: all}}},
		{ID: id, At: epoch, Events: []event.Event{&event.Deferred{Recipients: all, Attempt: event.Attempt{Number: 1},
			Error: event.ErrorConnect, Due: epoch.Add(time.Duration(n/2) * time.Hour)}}},
	}
}

// source adapts a state to backup.Source.
type source struct {
	header snapshot.Header
	memory
}

func (s source) Size() (int64, error) { return s.WriteTo(io.Discard) }

func (s source) WriteTo(w io.Writer) (int64, error) {
	out := snapshot.NewWriter(w, s.header)
	s.Scan(nil, nil, func(key, value []byte) bool { return out.WritePair(key, value) == nil })
	return out.Close()
}

// save writes a backup with one shard per state and returns its path.
func save(t *testing.T, states ...memory) string {
	t.Helper()
	var b bytes.Buffer
	w := backup.NewWriter(t.Context(), &b, backup.Options{Cluster: "c1", CreatedAt: epoch})
	for i, m := range states {
		if _, err := w.Add(source{snapshot.Header{Cluster: "c1", Shard: uint16(i + 1), Applied: 9, Term: 4}, m}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "small")
	if err := os.WriteFile(path, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// testLoad verifies a backup and returns its states.
func testLoad(t *testing.T, path string) (out []memory) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, _, err := backup.Verify(f); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		t.Fatal(err)
	}
	r, err := backup.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for {
		part, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		m, in := memory{}, snapshot.NewReader(part)
		if _, err := in.Header(); err != nil {
			t.Fatal(err)
		}
		if err := in.ReadPairs(func(key, value []byte) error { m.Set(key, value); return nil }); err != nil {
			t.Fatal(err)
		}
		out = append(out, m)
	}
}

// The copies equal, row for row, the result of applying as many messages.
func TestCopiesMatchAppliedMessages(t *testing.T) {
	var small []memory
	for shard := range uint16(2) {
		m := memory{}
		for n := range uint64(4) {
			m.apply(t, messageEvents(n, mail.NewMessageID(epoch.Add(time.Duration(n)), shard+1, [5]byte{byte(n)}))...)
		}
		small = append(small, m)
	}
	inflated := filepath.Join(t.TempDir(), "many")
	if err := inflateBackup(save(t, small...), inflated, 201); err != nil {
		t.Fatal(err)
	}
	total := 0
	for i, got := range testLoad(t, inflated) {
		want := memory{}
		state.EachQueued(got, "", func(id mail.MessageID) bool {
			if id.Shard() != uint16(i+1) {
				t.Errorf("shard %d contains message %s, which belongs to shard %d", i+1, id, id.Shard())
			}
			m, _ := state.Load(got, id)
			for _, g := range messageEvents(m.Accepted.Submitter.Seq, id) {
				want.apply(t, g)
			}
			total++
			return true
		})
		if d := cmp.Diff(want, got); d != "" {
			t.Error(d)
		}
	}
	if total != 201 {
		t.Errorf("the backup has %d messages, want 201", total)
	}
}

func TestMultiplyRequiresIdleQueuedMessages(t *testing.T) {
	id := mail.NewMessageID(epoch, 1, [5]byte{1})
	inFlight, ended := memory{}, memory{}
	inFlight.apply(t, messageEvents(0, id)[:2]...)
	ended.apply(t, messageEvents(0, id)[0], event.Group{ID: id, At: epoch, Events: []event.Event{&event.Removed{By: "op"}}})
	for name, m := range map[string]memory{"in flight": inFlight, "ended": ended, "empty": {}} {
		if err := inflateBackup(save(t, m), filepath.Join(t.TempDir(), "many"), 10); err == nil {
			t.Errorf("%s: Multiply succeeded, want an error", name)
		}
	}
}

// Truncation before the trailer is detected.
func TestTruncatedBackupIsRejected(t *testing.T) {
	m := memory{}
	m.apply(t, messageEvents(0, mail.NewMessageID(epoch, 1, [5]byte{1}))...)
	small := save(t, m)
	whole, err := os.ReadFile(small)
	if err != nil {
		t.Fatal(err)
	}
	for n := range len(whole) - digestSize - 4 {
		if err := os.WriteFile(small, whole[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		if _, _, err := readBackup(small); err == nil {
			t.Errorf("readBackup succeeded on %d of %d bytes, want an error", n, len(whole))
		}
	}
}
