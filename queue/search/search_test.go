package search

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/search/index"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// world simulates several days of mail in one shard.
type world struct {
	t    *testing.T
	rand *rand.Rand
	now  time.Time
	dir  string
	open []mail.MessageID

	mu    sync.Mutex // guards state
	state *state.MemoryRows
	feed  *feed.Feed[state.Record]
	index *index.Index
	stop  func()
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(1, 2)), state: &state.MemoryRows{}, dir: filepath.Join(t.TempDir(), "index")}
	w.now = time.Now().UTC().Truncate(time.Millisecond).Add(-5 * 24 * time.Hour)
	w.start()
	t.Cleanup(func() { w.stop() })
	return w
}

// start runs an index on the existing files.
func (w *world) start() {
	w.feed = &feed.Feed[state.Record]{}
	w.index = index.New(index.Options{Dir: w.dir, FS: vfs.Default, View: func(_ uint16, f func(state.Reader)) error { return w.view(f) },
		Log: slog.New(slog.NewTextHandler(w.t.Output(), nil))})
	w.index.Follow(1, w.feed)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { w.index.Run(ctx); close(ended) }()
	w.stop = func() { cancel(); <-ended }
}

func (w *world) view(f func(state.Reader)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(w.state)
	return nil
}

func (w *world) count() (open uint64, err error) {
	err = w.view(func(r state.Reader) { open = state.ReadCounts(r).Messages })
	return open, err
}

func (w *world) apply(id mail.MessageID, events ...event.Event) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = w.now.Add(time.Duration(1+w.rand.IntN(2000)) * time.Millisecond)
	g := event.Group{ID: id, At: w.now, Events: events}
	if r := state.Apply(w.state, w.state, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})[0]; r != state.Applied {
		w.t.Fatalf("applying %v = %v, want Applied", events, r)
	}
	var reported []state.Record
	for _, e := range events {
		if id != "" {
			reported = append(reported, state.Record{ID: id, At: g.At, Term: 1, Event: e})
		}
	}
	w.feed.Publish(reported)
}

func (w *world) pick(of ...string) string { return of[w.rand.IntN(len(of))] }

func (w *world) address() mail.Address {
	return mail.Address{Local: w.pick("ann", "Bob", "carl", "dora", "emil"), Domain: w.pick("a.example", "b.example", "mail.b.example", "C.example")}
}

// addMessage accepts a random message and makes two delivery attempts.
func (w *world) addMessage() {
	var random [5]byte
	for i := range random {
		random[i] = byte(w.rand.Uint32())
	}
	id := mail.NewMessageID(w.now, 1, random)
	a := &event.Accepted{
		ID: id, Size: 1, Content: []byte("x"), Subject: w.pick("Invoice ", "Re: news ", "") + fmt.Sprint(w.rand.IntN(50)),
		HeaderID: fmt.Sprintf("<%d@a.example>", w.rand.IntN(500)),
		Client:   event.Client{IP: w.pick("192.0.2.1", "192.0.2.2"), Login: w.pick("", "tom-k@a.example", "lena")},
		Envelope: mail.Envelope{From: w.address(), Recipients: []mail.Recipient{{Address: w.address()}, {Address: w.address()}}},
	}
	if w.rand.IntN(9) == 0 {
		a.Envelope.From = mail.Address{}
	}
	w.apply(id, a)
	w.open = append(w.open, id)
	for range 2 {
		w.try()
	}
}

// try makes a delivery attempt for a random queued message.
func (w *world) try() {
	if len(w.open) == 0 {
		return
	}
	n := w.rand.IntN(len(w.open))
	if w.rand.IntN(3) > 0 {
		n = len(w.open) - 1
	}
	id := w.open[n]
	m, ok := state.Load(w.state, id)
	if !ok {
		w.t.Fatal("Load() did not find a queued message")
	}
	if w.rand.IntN(40) == 0 {
		w.apply(id, &event.Removed{By: "op"})
		w.open = slices.Delete(w.open, n, n+1)
		return
	}
	number := m.Attempts + 1
	w.apply(id, &event.Claimed{Number: number, Recipients: []uint32{0, 1}, By: event.Process{Node: "n1", Boot: 1}})
	tried := event.Attempt{Number: number, Host: w.pick("mx1.b.example", "mx.c.example"), IP: "192.0.2.77"}
	switch tried.Reply = (mail.Reply{Code: 250, Enhanced: "2.0.0", Text: fmt.Sprintf("Ok: queued as 4X%dyZ", w.rand.IntN(1000))}); w.rand.IntN(8) {
	case 0:
		tried.Reply = mail.Reply{Code: 550, Text: "no such user"}
		w.apply(id, &event.Failed{Recipients: []uint32{0, 1}, Attempt: tried, Error: event.ErrorRecipient})
	case 1, 2:
		tried.Reply = mail.Reply{Code: 452, Enhanced: "4.2.2", Text: "mailbox is full"}
		w.apply(id, &event.Deferred{Recipients: []uint32{0, 1}, Attempt: tried, Error: event.ErrorRecipient, Due: w.now})
		return
	default:
		w.apply(id, &event.Delivered{Recipients: []uint32{0, 1}, Attempt: tried})
	}
	w.open = slices.Delete(w.open, n, n+1)
}

// checkSearches checks that each query returns the same pages with and without the index.
func (w *world) checkSearches(queries ...string) {
	w.t.Helper()
	for _, typed := range queries {
		q, err := syntax.Parse(typed, w.now)
		if err != nil {
			w.t.Fatal(err)
		}
		clauses := index.Clauses(q)
		deadline := time.Now().Add(20 * time.Second)
		for {
			if _, err := w.index.Find(1, []index.Clause{{Hashes: [][]uint64{{1}}}}, 0, time.Time{}, "~"); err == nil {
				break
			}
			if time.Now().After(deadline) {
				w.t.Fatal("timed out waiting for the index")
			}
			time.Sleep(5 * time.Millisecond)
		}
		var found [2][]mail.MessageID
		for i, x := range []*index.Index{nil, w.index} {
			var before mail.MessageID
			for {
				shard := Shard{View: w.view, Count: w.count}
				if x != nil {
					shard.Index = func(q syntax.Query, open int, from time.Time, before mail.MessageID) (CandidateIterator, error) {
						return x.Find(1, index.Clauses(q), open, from, before)
					}
				}
				p, err := shard.Find(w.t.Context(), Request{Query: q, Before: before, Limit: 40}, w.now)
				if err != nil {
					w.t.Fatal(err)
				}
				for _, m := range p.Messages {
					found[i] = append(found[i], m.ID)
				}
				if before = p.Until; !p.More {
					break
				}
			}
		}
		if !slices.Equal(found[0], found[1]) {
			w.t.Errorf("query %s: %d messages with the index, %d without (%d clauses), want the same results",
				typed, len(found[1]), len(found[0]), len(clauses))
		}
		if !slices.IsSortedFunc(found[0], func(a, b mail.MessageID) int { return -compare(a, b) }) {
			w.t.Errorf("query %s: the results are not sorted newest first", typed)
		}
	}
}

// counts returns the outcome counts according to the index and to the history.
func (w *world) counts() (indexed, recorded map[string]int) {
	w.t.Helper()
	w.checkSearches("ann@a.example")
	indexed, recorded = map[string]int{}, map[string]int{}
	for _, all := range []bool{true, false} { // the totals are available in both modes
		if err := w.index.EachHourlyCount(1, time.Time{}, w.now, "", all, func(h index.HourKey, o index.OutcomeCounts) {
			if all != (h.Domain == "") {
				indexed[fmt.Sprint(h)] += int(o.Delivered + 10_000*(o.Failed+o.Deferred))
			}
		}); err != nil {
			w.t.Fatal(err)
		}
	}
	first := state.HistoryDays(w.state)[0]
	report := func(history []state.Record) {
		accepted, _ := history[0].Event.(*event.Accepted)
		for _, r := range history {
			n := 10_000
			switch r.Event.(type) {
			case *event.Delivered:
				n = 1
			case *event.Failed, *event.Deferred: // counted with the default weight
			default:
				continue
			}
			if hour := uint32(r.At.Unix() / 3600); hour/24 >= first {
				recorded[fmt.Sprint(index.HourKey{Hour: hour})] += 2 * n
				for _, to := range accepted.Envelope.Recipients {
					recorded[fmt.Sprint(index.HourKey{Hour: hour, Domain: mail.Fold(to.Address.Domain)})] += n
				}
			}
		}
	}
	for _, day := range state.HistoryDays(w.state) {
		state.EachCompleted(w.state, day, "", "~", func(p state.CompletedMessage) bool { report(p.History()); return true })
	}
	state.EachQueued(w.state, "", func(id mail.MessageID) bool {
		history, _ := state.History(w.state, id)
		report(history)
		return true
	})
	return indexed, recorded
}

// checkCounts checks that the index's outcome counts match the history.
func (w *world) checkCounts(phase string) {
	w.t.Helper()
	if indexed, recorded := w.counts(); !maps.Equal(indexed, recorded) {
		w.t.Errorf("%s: indexed outcomes:\n%v\nwant:\n%v", phase, indexed, recorded)
	}
}

func compare(a, b mail.MessageID) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

var testQueries = []string{
	"", "ann@a.example", "to:bob@b.example from:c.example", "b.example", "mail.b.example subject:17", "from:<>", "to:dora",
	"<7@a.example>", "7@a.example", "4X17yZ", `"queued as 4X17yZ"`, `"mailbox is full" from:a.example`,
	"reply:4.2.2 host:mx1.b.example", "host:192.0.2.77 subject:3",
	`"invoice 9"`, "login:lena 12", "client:192.0.2.2 subject:invoice 31", "is:failed", "is:removed", "-is:delivered", "is:deferred", "is:open from:b.example",
	"subject:news from:a.example login:lena", "reply:ok reply:552 to:b.example", `subject:"news invoice"`, "reply:250 subject:31 client:192.0.2.1",
	"dora", "lena 12", "tom-k", "login:tom-k subject:3", "tom-k@a.example",
	"application:login:lena", "app:client:192.0.2.2", "is:bounced", "-is:failed subject:7",
	"since:1d carl@a.example", "until:1d is:failed", "-from:a.example to:emil@b.example is:ended",
}

// The index finds the same messages as a scan of the history: while mail arrives, after a restart with and
// without missed records, after a day has expired, and after it is deleted.
func TestIndexMatchesHistoryScan(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	w := newWorld(t)
	for range 700 {
		w.addMessage()
	}
	w.checkSearches(testQueries...)
	for range 2 { // across midnight
		w.now = w.now.Add(22 * time.Hour)
		for range 200 {
			w.addMessage()
		}
	}
	w.checkSearches(testQueries...)
	w.checkCounts("while messages come")
	w.stop()
	w.start()
	w.checkSearches(testQueries[:9]...)
	w.checkCounts("after a stop")
	w.stop()
	for range 300 {
		w.addMessage()
	}
	w.start()
	w.checkSearches(testQueries...)
	w.checkCounts("after what happened meanwhile")
	days := state.HistoryDays(w.state)
	w.now = w.now.Add(30 * time.Hour)
	w.apply("", &event.Pruned{Day: days[0]})
	w.stop()
	w.start() // prunes immediately
	w.checkSearches(testQueries...)
	w.checkCounts("without the first day")
	w.stop()
	if err := os.RemoveAll(w.dir); err != nil {
		t.Fatal(err)
	}
	w.start()
	w.checkSearches(testQueries...)
	w.checkCounts("when all was read again")
}

// A corrupt index is rebuilt.
func TestCorruptIndexIsRebuilt(t *testing.T) {
	w := newWorld(t)
	for range 50 {
		w.addMessage()
	}
	w.checkSearches("ann@a.example")
	w.stop()
	files, err := filepath.Glob(filepath.Join(w.dir, "MANIFEST*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("Glob() = %v, %v, want a manifest", files, err)
	}
	for _, f := range files {
		if err := os.WriteFile(f, []byte("this is no manifest"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	w.start()
	w.checkSearches("ann@a.example")
}

// A search that times out before its first match returns a cursor to continue from.
func TestTimedOutSearchReturnsCursor(t *testing.T) {
	w := newWorld(t)
	for range 50 {
		w.addMessage()
	}
	w.checkSearches("ann@a.example")
	q, err := syntax.Parse("ann@a.example", w.now)
	if err != nil {
		t.Fatal(err)
	}
	shard := Shard{View: w.view, Count: w.count, Index: func(q syntax.Query, open int, from time.Time, before mail.MessageID) (CandidateIterator, error) {
		return w.index.Find(1, index.Clauses(q), open, from, before)
	}}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	first, err := shard.Find(canceled, Request{Query: q, Limit: 40}, w.now)
	if _, bad := mail.ParseMessageID(string(first.Until)); err != nil || bad != nil || !first.More {
		t.Fatalf("canceled Find() = %+v, %v, want More and a valid cursor; cursor error: %v", first, err, bad)
	}
	next, err := shard.Find(t.Context(), Request{Query: q, Before: first.Until, Limit: 40}, w.now)
	all, other := shard.Find(t.Context(), Request{Query: q, Limit: 40}, w.now)
	if err != nil || other != nil || len(next.Messages) == 0 || len(next.Messages) != len(all.Messages) {
		t.Errorf("continued Find() = %d messages, want %d and at least one; errors %v, %v", len(next.Messages), len(all.Messages), err, other)
	}
}
