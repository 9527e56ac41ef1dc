package stats

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// world is a set of Keepers that call each other and share a clock. Run is not called.
type world struct {
	t       *testing.T
	now     time.Time
	keepers map[string]*Collector
	dir     string
	runs    uint64
}

func newWorld(t *testing.T, names ...string) *world {
	w := &world{t: t, now: time.Date(2026, 3, 4, 10, 30, 5, 0, time.UTC), keepers: map[string]*Collector{}, dir: t.TempDir()}
	for _, name := range names {
		w.start(name)
	}
	return w
}

// start starts a new process of a node, with the files of the previous one.
func (w *world) start(name string) *Collector {
	w.runs++
	k := New(Options{
		Dir: filepath.Join(w.dir, name), Process: w.runs, Now: func() time.Time { return w.now }, Log: slog.New(slog.DiscardHandler),
		View: func(uint16, func(state.Reader)) error { return errors.New("no replica") },
		Peers: func() (others []string) {
			for other := range w.keepers {
				if other != name {
					others = append(others, other)
				}
			}
			return others
		},
		Call: func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
			return w.keepers[node].Handlers()[method](ctx, name, request)
		},
	})
	w.must(k.store.load())
	close(k.loaded)
	w.keepers[name] = k
	return k
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// sent returns two log entries for message n: its acceptance, and then the delivery of one recipient after
// took and the failure of the other.
func (w *world) sent(n int, from string, elapsed time.Duration) []entry {
	id := mail.NewMessageID(w.now, 1, [5]byte{byte(n), byte(n >> 8)})
	sender, err := mail.ParseAddress(from)
	w.must(err)
	a := &event.Accepted{
		ID: id, Size: 100, Client: event.Client{IP: "192.0.2.1", Login: "Lena"}, Envelope: mail.Envelope{From: sender, Recipients: []mail.Recipient{
			{Address: mail.Address{Local: "a", Domain: "One.example"}}, {Address: mail.Address{Local: "b", Domain: "two.example"}},
		}},
	}
	accepted := w.now.Add(-elapsed)
	return []entry{
		{uint64(2 * n), []state.Record{{ID: id, At: accepted, Event: a}}, []state.Change{
			{ID: id, At: accepted, Messages: 1}, {ID: id, At: accepted, Accepted: 1}, {ID: id, At: accepted, Recipient: 1, Accepted: 1},
		}},
		{uint64(2*n + 1), []state.Record{
			{ID: id, At: w.now, Event: &event.Deferred{Recipients: []uint32{1}}}, // no error, so it is not counted
			{ID: id, At: w.now, Event: &event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Host: "mx.one.example"}}},
			{ID: id, At: w.now, Event: &event.Failed{Recipients: []uint32{1}}},
		}, []state.Change{{ID: id, At: w.now, Host: "mx.one.example", Delivered: 1}, {ID: id, At: w.now, Recipient: 1, Failed: 1}}},
	}
}

// apply applies the messages from first to last on a node.
func (w *world) apply(name string, first, last int) {
	for n := first; n <= last; n++ {
		for _, e := range w.sent(n, "shop@us.example", 300*time.Millisecond) {
			w.keepers[name].OnApplied(1, e.index, e.records, e.changes)
		}
	}
	w.keepers[name].countPending(false)
}

// total returns the sum of a name's series on a node.
func (w *world) total(node string, n Name, last string) (sum Row) {
	w.t.Helper()
	span, _ := ParseSpan(last)
	s, err := w.keepers[node].Series(w.t.Context(), n, span)
	w.must(err)
	for i := range s.Rows {
		sum.Add(&s.Rows[i])
	}
	return sum
}

func TestMailIsCountedUnderItsNames(t *testing.T) {
	w := newWorld(t, "n1")
	w.apply("n1", 1, 3)
	w.keepers["n1"].CountRejection(NameOf(Client, "192.0.2.1"), NameOf(Login, ""))
	for name, want := range map[Name][5]int64{
		{}: {3, 6, 3, 3, 1}, NameOf(Client, "192.0.2.1"): {3, 6, 3, 3, 1},
		NameOf(Login, "LENA"): {3, 6, 3, 3, 0}, NameOf(Sender, "Shop@us.example"): {3, 6, 3, 3, 0},
		NameOf(Domain, "one.example."): {3, 3, 3, 0, 0}, NameOf(Domain, "two.example"): {3, 3, 0, 3, 0},
		NameOf(Host, "mx.one.example"): {0, 0, 3, 0, 0}, NameOf(App, "shop"): {},
	} {
		for _, last := range []string{"hour", "day", "week"} {
			r := w.total("n1", name, last)
			if got := [5]int64{r[Messages], r[Recipients], r[Delivered], r[Failed], r[Rejected]}; got != want || r[Deferred] != 0 {
				t.Errorf("%v in the last %s: %v, want %v; %d deferred", name, last, got, want, r[Deferred])
			}
			if r[Delivered] > 0 && r.Percentile(0.5) != 320*time.Millisecond {
				t.Errorf("%v: median latency = %v, want 320ms", name, r.Percentile(0.5))
			}
		}
	}
}

// Each record counts once, even though all replicas count it, a restart applies the log again, and a replica
// misses some records.
func TestEachRecordCountsOnce(t *testing.T) {
	w := newWorld(t, "n1", "n2", "n3")
	w.apply("n1", 1, 10)
	w.apply("n2", 1, 6)
	w.must(w.keepers["n2"].save())
	w.apply("n2", 7, 8)
	w.start("n2")
	w.apply("n2", 4, 10)
	w.apply("n3", 1, 2)
	w.apply("n3", 9, 10)
	delete(w.keepers, "n1")
	for _, node := range []string{"n3", "n2"} {
		if r := w.total(node, Name{}, "hour"); r[Messages] != 10 || r[Delivered] != 10 {
			t.Errorf("%s counted %d messages and %d deliveries, want 10 of each", node, r[Messages], r[Delivered])
		}
	}
	w.apply("n3", 11, 12)
	w.apply("n2", 11, 12)
	if r := w.total("n3", Name{}, "day"); r[Messages] != 12 {
		t.Errorf("counted %d messages after two more, want 12", r[Messages])
	}
}

func TestCountsOutliveNodes(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	w.apply("n1", 1, 4)
	w.keepers["n1"].CountRejection()
	w.must(w.keepers["n2"].copyFrom(t.Context(), "n1", 0))
	delete(w.keepers, "n1")
	w.must(w.keepers["n2"].save())
	w.now = w.now.Add(30 * time.Hour) // the node stopped before the hour ended
	w.must(w.start("n2").save())
	w.must(w.start("n4").copyFrom(t.Context(), "n2", 0))
	delete(w.keepers, "n2")
	if week, day := w.total("n4", Name{}, "week"), w.total("n4", Name{}, "day"); week[Messages] != 4 || week[Rejected] != 1 || day[Messages] != 0 {
		t.Errorf("got %d messages and %d rejections for the week and %d messages for the day, want 4, 1 and 0", week[Messages], week[Rejected], day[Messages])
	}
	span, _ := ParseSpan("day")
	totals, err := w.keepers["n4"].Totals(t.Context(), Sender, span)
	if before := totals.Previous["shop@us.example"]; err != nil || len(totals.Current) != 0 || before == nil || before[Messages] != 4 {
		t.Errorf("Totals(day) = %+v, %v, want 4 messages in the previous day only", totals, err)
	}
	w.must(w.keepers["n4"].save())
	w.now = w.now.Add(9 * 24 * time.Hour)
	w.must(w.keepers["n4"].save())
	if left, err := os.ReadDir(filepath.Join(w.dir, "n4")); len(left) > 0 || err != nil {
		t.Errorf("files after nine days = %v, %v, want none", left, err)
	}
}

func TestRejectionCountsSurviveCrash(t *testing.T) {
	w := newWorld(t, "n1")
	for range 2 {
		w.keepers["n1"].CountRejection()
		w.keepers["n1"].SaveRejections()
		w.start("n1")
	}
	if r := w.total("n1", Name{}, "hour"); r[Rejected] != 2 {
		t.Errorf("counted %d rejections, want 2", r[Rejected])
	}
}

// The top sender is found among any number of others, and the bucket stays small.
func TestNamesAreBounded(t *testing.T) {
	w := newWorld(t, "n1")
	k := w.keepers["n1"]
	for n := 1; n <= 12_000; n++ {
		from := fmt.Sprintf("bounce-%d@list.example", n)
		if n > 6000 && n%10 == 0 {
			from = "late@us.example"
		}
		for _, e := range w.sent(n, from, 0) {
			k.OnApplied(1, e.index, e.records, e.changes)
		}
	}
	span, _ := ParseSpan("hour")
	totals, err := k.Totals(t.Context(), Sender, span)
	if late := totals.Current["late@us.example"]; err != nil || !totals.Partial ||
		len(totals.Current) > maxNamesPerMinute || late == nil || late[Messages] != 600 {
		t.Errorf("Totals() has %d names, partial %t, late sender %v, error %v; want a partial result with 600 messages from the late sender", len(totals.Current), totals.Partial, late, err)
	}
	if size := len(k.store.data(makeID("mail-1", minuteOf(w.now)))); size > 16<<10 || w.total("n1", Name{}, "hour")[Messages] != 12_000 {
		t.Errorf("the bucket has %d bytes and %d messages, want at most 16 KiB and 12000", size, w.total("n1", Name{}, "hour")[Messages])
	}
}

func TestQueuesOfShardsAreAdded(t *testing.T) {
	w := newWorld(t, "n1")
	record := func(shard, ago int, length int64) {
		s := bucket{weight: 1}
		*s.row(Name{}) = Row{Queue: length, Sampled: 1}
		w.keepers["n1"].store.put(makeID(fmt.Sprint(sourceQueue, shard), minuteOf(w.now)-int64(ago)), encodedBucket{1, s.encode(maxNamesPerMinute)})
	}
	record(1, 6, 50)
	record(1, 1, 5)
	record(2, 1, 7)
	record(1, 0, 6) // the other shard has no sample for this minute yet
	span, _ := ParseSpan("hour")
	s, err := w.keepers["n1"].Series(t.Context(), Name{}, span)
	w.must(err)
	var got []string
	for _, r := range s.Rows[52:] {
		got = append(got, fmt.Sprint(r[Queue], "/", r[Sampled]))
	}
	if want := []string{"0/0", "50/1", "50/1", "50/1", "0/0", "0/0", "12/1", "13/1"}; !slices.Equal(got, want) || w.total("n1", Name{}, "day")[Queue] != 50 {
		t.Errorf("queue lengths = %v, want %v; daily maximum = %d, want 50", got, want, w.total("n1", Name{}, "day")[Queue])
	}
}

func TestCorruptBucketIsCopiedAgain(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	w.apply("n1", 1, 3)
	w.apply("n2", 1, 3)
	w.must(w.keepers["n1"].save())
	file := filepath.Join(w.dir, "n1", string(makeID("mail-1", minuteOf(w.now))))
	data, err := os.ReadFile(file)
	w.must(err)
	for i := range data {
		if _, err := decodeBucket(data[:i], allRows); err == nil {
			t.Errorf("decode accepted a bucket truncated to %d bytes", i)
		}
	}
	data[len(data)/2]++
	w.must(os.WriteFile(file, data, 0o600))
	w.start("n1")
	if r := w.total("n1", Name{}, "hour"); r[Messages] != 3 {
		t.Errorf("counted %d messages, want 3", r[Messages])
	}
}

// Rows by application survive storage, in a form that versions without that kind can read.
func TestOlderVersionsCanReadOwnerRows(t *testing.T) {
	var one bucket
	name := NameOf(Owner, "LOGIN:Ann")
	one.row(Name{})[Messages] = 3
	one.row(name)[Messages] = 2
	data := one.encode(maxNamesPerMinute)
	// A name follows its kind and length, one byte each. App is the last kind that older versions know.
	if at := bytes.Index(data, []byte("login:ann")); at < 2 || Kind(data[at-2]) > App {
		t.Errorf("encode() = %q, want the name with a kind up to App", data)
	}
	got, err := decodeBucket(data, allRows)
	if err != nil || len(got.rows[All]) != 1 || got.row(Name{})[Messages] != 3 || got.row(name)[Messages] != 2 {
		t.Errorf("decode() = %+v, %v, want both rows under their own kinds", got, err)
	}
}
