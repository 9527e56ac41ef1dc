package index

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// startIndex runs an index of an empty shard until the test ends.
func startIndex(t *testing.T, fs vfs.FS) (x *Index, views *atomic.Int64) {
	t.Helper()
	views = new(atomic.Int64)
	rows, records := &state.MemoryRows{}, &feed.Feed[state.Record]{}
	x = New(Options{Dir: fs.PathJoin(t.TempDir(), "index"), FS: fs, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		View: func(_ uint16, f func(state.Reader)) error { views.Add(1); f(rows); return nil }})
	x.Follow(1, records)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { x.Run(ctx); close(ended) }()
	t.Cleanup(func() { cancel(); <-ended })
	ready(t, x)
	return x, views
}

// noMatches is a clause that matches no message.
var noMatches = []Clause{{Hashes: [][]uint64{{1 << 20}}}}

func ready(t *testing.T, x *Index) {
	t.Helper()
	testenv.WaitFor(t, 2*time.Minute, "the index", func() bool {
		_, err := x.Find(1, noMatches, 0, time.Time{}, "~")
		return err == nil
	})
}

// acceptedRecord returns the Accepted record of the n-th message, with the given number of recipients.
func acceptedRecord(n, recipients int) *state.Record {
	at := time.UnixMilli(1_800_000_000_000 + int64(n)).UTC()
	a := &event.Accepted{ID: mail.NewMessageID(at, 1, [5]byte{byte(n >> 8), byte(n)}), Subject: "all"}
	for i := range recipients {
		to := mail.Address{Local: fmt.Sprint("r", i), Domain: fmt.Sprintf("d%d.example", i%100)}
		a.Envelope.Recipients = append(a.Envelope.Recipients, mail.Recipient{Address: to})
	}
	return &state.Record{ID: a.ID, At: at, Event: a}
}

// mustIndex indexes one record.
func (s *shard) mustIndex(t *testing.T, r *state.Record) {
	t.Helper()
	if err := s.indexRecords([]state.Record{*r}, nil); err != nil {
		t.Fatal(err)
	}
}

// Memory does not grow with the recipients of messages.
func TestBulkMailUsesBoundedMemory(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	x, _ := startIndex(t, vfs.Default)
	s := x.shard(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	const recipients = 5000
	peak, known := 0, 0
	for n := range 500 {
		s.mustIndex(t, acceptedRecord(n, recipients))
		peak, known = max(peak, len(s.live.postings)), max(known, len(s.domains))
	}
	if peak > maxPostings+4*recipients || len(s.segments) == 0 {
		t.Errorf("peak of %d postings in memory with %d segments written, want about maxPostings at most, and some segments", peak, len(s.segments))
	}
	if known > maxCachedRecipients/recipients {
		t.Errorf("the domains of %d messages are cached, want at most maxCachedRecipients recipients", known)
	}
}

// Rows that expire during a search do not mark the index as broken.
func TestExpiryDuringSearchDoesNotBreakIndex(t *testing.T) {
	x, _ := startIndex(t, vfs.Default)
	s := x.shard(1)
	s.mu.Lock()
	for n := range 2 {
		s.mustIndex(t, acceptedRecord(n, 1))
		if err := s.write(&s.live); err != nil {
			t.Fatal(err)
		}
	}
	s.mu.Unlock()
	var m termHasher
	m.add(fieldSubject, "all")
	w, err := x.Find(1, []Clause{{Hashes: [][]uint64{m.hashes}}}, 0, time.Time{}, "~")
	if err != nil {
		t.Fatal(err)
	}
	if id, err := w.Next(); id == "" || err != nil {
		t.Fatalf("Next() = %q, %v, want a candidate", id, err)
	}
	if err := x.clear(1); err != nil {
		t.Fatal(err)
	}
	if id, err := w.Next(); !errors.Is(err, ErrNotReady) {
		t.Errorf("Next() after the rows were deleted = %q, %v, want ErrNotReady", id, err)
	}
	if err := x.failure(); err != nil {
		t.Errorf("failure() = %v, want nil", err)
	}
}

// A search does not mistake an index that is being rebuilt for a complete one.
func TestRebuildDuringSearchReturnsErrNotReady(t *testing.T) {
	x, _ := startIndex(t, vfs.Default)
	s := x.shard(1)
	s.mu.Lock()
	for day := range 2 {
		s.mustIndex(t, acceptedRecord(day*86_400_000, 1))
		if err := s.write(&s.live); err != nil {
			t.Fatal(err)
		}
	}
	s.mu.Unlock()
	var m termHasher
	m.add(fieldSubject, "all")
	w, err := x.Find(1, []Clause{{Hashes: [][]uint64{m.hashes}}}, 0, time.Time{}, "~")
	if err != nil {
		t.Fatal(err)
	}
	if id, err := w.Next(); id == "" || err != nil {
		t.Fatalf("Next() = %q, %v, want a candidate", id, err)
	}
	x.mu.RLock()
	before := x.db
	x.mu.RUnlock()
	x.fail(errors.New("a write is refused"))
	for replaced := false; !replaced; time.Sleep(time.Millisecond) {
		x.mu.RLock()
		replaced = x.db != nil && x.db != before
		x.mu.RUnlock()
	}
	if id, err := w.Next(); !errors.Is(err, ErrNotReady) {
		t.Errorf("Next() after the index was replaced = %q, %v, want ErrNotReady", id, err)
	}
}

// A batch of records needs only one snapshot, because snapshots slow down the applier.
func TestBatchOpensOneSnapshot(t *testing.T) {
	x, views := startIndex(t, vfs.Default)
	s := x.shard(1)
	var records []state.Record
	for n := range 1000 {
		r := acceptedRecord(n, 1)
		r.Event = &event.Deferred{Recipients: []uint32{0}, Error: event.ErrorRecipient}
		records = append(records, *r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := views.Load()
	if err := s.indexRecords(records, nil); err != nil {
		t.Fatal(err)
	}
	if n := views.Load() - before; n != 1 {
		t.Errorf("indexRecords() opened %d snapshots, want 1", n)
	}
}

// A backfill runs at full speed unless mail is flowing.
func TestBackfillYieldsToMail(t *testing.T) {
	const elapsed = indexInterval / 10
	for done, want := range map[roundResult]time.Duration{
		{}: indexInterval, {applied: true}: indexInterval, {more: true}: 0, {more: true, applied: true}: elapsed,
		{congested: true}: indexInterval, {more: true, congested: true}: congestedPauseFactor * elapsed,
	} {
		if got := done.pause(elapsed); got != want {
			t.Errorf("%+v.pause() = %v, want %v", done, got, want)
		}
	}
	x, _ := startIndex(t, vfs.Default)
	s := x.shard(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	records := &feed.Feed[state.Record]{}
	s.follower = records.Follow(feed.DefaultMaxPending)
	for n := range 2 {
		records.Publish([]state.Record{*acceptedRecord(n, 1)})
		if progressed, err := s.indexPending(); !progressed || err != nil {
			t.Errorf("indexPending() with a new record = %v, %v, want true", progressed, err)
		}
		if progressed, err := s.indexPending(); progressed || err != nil {
			t.Errorf("indexPending() without new records = %v, %v, want false", progressed, err)
		}
	}
}

// The applier never waits for the index.
func TestMissedDoesNotBlock(t *testing.T) {
	x, _ := startIndex(t, vfs.Default)
	s := x.shard(1)
	s.mu.Lock() // as during a backfill
	reported := make(chan struct{})
	go func() { x.MarkRecordsMissed(1); close(reported) }()
	select {
	case <-reported:
	case <-time.After(10 * time.Second):
		t.Error("Missed() blocked on the shard's lock")
	}
	s.mu.Unlock()
	<-reported
}

// Records are not buffered while the index is down.
func TestRecordsAreDiscardedWhileIndexIsDown(t *testing.T) {
	records := &feed.Feed[state.Record]{}
	x := New(Options{Dir: "none", FS: vfs.NewMem()})
	x.Follow(1, records)
	records.Publish([]state.Record{*acceptedRecord(1, 1)})
	x.waitToRebuild(t.Context(), 100*time.Millisecond)
	if left, _ := x.shard(1).follower.Take(nil); len(left) > 0 {
		t.Errorf("%d records are still buffered, want 0", len(left))
	}
}

// A search for a common and a rare mark finds the messages that have both.
func TestCommonMarksAreFound(t *testing.T) {
	x, _ := startIndex(t, vfs.Default)
	s := x.shard(1)
	s.mu.Lock()
	const messages = 3000
	for n := range messages {
		r := acceptedRecord(n, 1)
		e, _ := r.Event.(*event.Accepted)
		e.Subject = fmt.Sprint([]string{"red", "green", "blue"}[n%3], " ", n%100)
		s.mustIndex(t, r)
	}
	if err := s.write(&s.live); err != nil {
		t.Fatal(err)
	}
	s.mu.Unlock()
	for typed, want := range map[string]int{"subject:red": 0, "subject:red subject:7": 10, "subject:blue subject:green": 0, "subject:7": 30} {
		q, err := syntax.Parse(typed, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		w, err := x.Find(1, Clauses(q), 0, time.Time{}, "~")
		if err != nil && typed == "subject:red" { // one in three matches, so a scan is better
			continue
		}
		found := 0
		for id := mail.MessageID("x"); err == nil && id != ""; {
			if id, err = w.Next(); id != "" {
				found++
			}
		}
		if found != want || err != nil {
			t.Errorf("query %s: found %d messages, %v, want %d", typed, found, err, want)
		}
	}
}
