package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/store/backup"
	"quorumta/cluster/store/snapshot"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

var made = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// section is a shard's state in the form that a backup reads.
type section struct {
	shard uint16
	rows  state.MemoryRows
}

func (s *section) WriteTo(w io.Writer) (int64, error) {
	out := snapshot.NewWriter(w, snapshot.Header{Cluster: "c1", Shard: s.shard, Applied: 9, Term: 1})
	s.rows.Scan(nil, nil, func(k, v []byte) bool { return out.WritePair(k, v) == nil })
	return out.Close()
}

func (s *section) Size() (int64, error) { return s.WriteTo(io.Discard) }

// accept adds a message that arrived the given time before the backup. If ended is true, the message is then
// removed.
func (s *section) accept(t *testing.T, before time.Duration, to, text string, ended bool) mail.MessageID {
	t.Helper()
	id := mail.NewMessageID(made.Add(-before), s.shard, [5]byte{byte(len(text))})
	e := mail.Envelope{From: mail.Address{Local: "a", Domain: "shop.example"}, Recipients: []mail.Recipient{{Address: mail.Address{Local: "b", Domain: to}}}}
	events := []event.Event{&event.Accepted{
		ID: id, Envelope: e, Subject: text, Size: int64(len(text)), Content: []byte(text), Digest: event.Digest{Sum: sha256.Sum256([]byte(text))},
	}}
	if ended {
		events = append(events, &event.Removed{By: "ann"})
	}
	for _, ev := range events {
		g := event.Group{ID: id, At: made.Add(-before), Events: []event.Event{ev}}
		if r := state.Apply(&s.rows, &s.rows, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})[0]; r != state.Applied {
			t.Fatalf("applying the event = %v, want Applied", r)
		}
	}
	return id
}

func write(t *testing.T, sections ...*section) string {
	t.Helper()
	var b bytes.Buffer
	w := backup.NewWriter(t.Context(), &b, backup.Options{Cluster: "c1", CreatedAt: made, Metadata: `[{"item":{"name":"configuration"},"content":"c2VjcmV0"}]`})
	for _, s := range sections {
		if _, err := w.Add(s); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(path, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestBackupCanBeInspected checks that messages, history and content appear as of the time of the backup.
func TestBackupCanBeInspected(t *testing.T) {
	one, two := &section{shard: 1}, &section{shard: 2}
	old := one.accept(t, 5*time.Hour, "one.example", "hello\r\n", false)
	newer := two.accept(t, time.Minute, "two.example", "Subject: x\r\n\r\nyou\r\n", false)
	gone := two.accept(t, time.Hour, "two.example", "gone", true)
	b, err := Open(write(t, one, two))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	ctx := t.Context()
	all, err := b.Summary(ctx)
	if err != nil || all.Queued.Total != 2 || all.Completed != 1 || len(all.Shards) != 2 || all.ItemCounts["configuration"] != 1 {
		t.Errorf("Summary() = %+v, %v; want 2 queued, 1 completed, 2 shards, 1 configuration", all, err)
	}
	for selection, want := range map[api.Selection]mail.MessageID{
		{OlderThan: time.Hour}: old, {Domain: "two.example"}: newer, {If: "age < duration('1h')"}: newer,
	} {
		if l, err := b.List(ctx, api.ListRequest{Selection: selection, Limit: 10}); err != nil || len(l.Messages) != 1 || l.Messages[0].ID != want {
			t.Errorf("List(%+v) = %+v, %v; want only the matching message", selection, l, err)
		}
	}
	if show, err := b.Show(ctx, api.ShowRequest{ID: gone}); err != nil || show.Message != nil || len(show.History) != 2 || show.History[1].By != "ann" {
		t.Errorf("Show() of a completed message = %+v, %v; want only its history", show, err)
	}
	var text strings.Builder
	if err := b.WriteContent(ctx, newer, &text); err != nil || text.String() != "Subject: x\r\n\r\nyou\r\n" {
		t.Errorf("Text() = %q, %v; want the stored content", text.String(), err)
	}
	for _, id := range []mail.MessageID{gone, mail.NewMessageID(made, 9, [5]byte{}), mail.NewMessageID(made, 1, [5]byte{})} {
		if err := b.WriteContent(ctx, id, io.Discard); !errors.Is(err, leader.ErrNotFound) {
			t.Errorf("Text(%s) = %v, want ErrNotFound", id, err)
		}
	}
}

// TestDamagedBackupIsReported checks that Summary detects corrupt bytes, that List never returns wrong data,
// and that a truncated backup cannot be opened.
func TestDamagedBackupIsReported(t *testing.T) {
	s := &section{shard: 1}
	id := s.accept(t, time.Hour, "one.example", "hello\r\n", false)
	path := write(t, s)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	check := func(text []byte) (opened, listed, whole error) {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		b, err := Open(path)
		if err != nil {
			return err, err, err
		}
		defer b.Close()
		l, listed := b.List(t.Context(), api.ListRequest{Limit: 10})
		if listed == nil && (len(l.Messages) != 1 || l.Messages[0].ID != id) {
			t.Errorf("List() = %+v, want the original message or an error", l)
		}
		_, whole = b.Summary(t.Context())
		return nil, listed, whole
	}
	if opened, listed, whole := check(good); errors.Join(opened, listed, whole) != nil {
		t.Fatalf("intact backup: Open, List, Summary = %v, %v, %v; want no errors", opened, listed, whole)
	}
	for at := 0; at < len(good); at += 7 {
		if at < 4 || at > 5 { // skip the version field, which yields a different error
			bad := bytes.Clone(good)
			bad[at] ^= 0x10
			if _, _, whole := check(bad); !errors.Is(whole, backup.ErrDamaged) {
				t.Errorf("Summary() with byte %d corrupted = %v, want ErrBad", at, whole)
			}
		}
		if opened, _, _ := check(good[:at]); !errors.Is(opened, backup.ErrDamaged) {
			t.Errorf("Open() of a file truncated at %d = %v, want ErrBad", at, opened)
		}
	}
}
