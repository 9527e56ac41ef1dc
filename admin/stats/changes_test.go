package stats

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// replica applies groups to a shard's state, and passes their records and changes to a Collector.
type replica struct {
	*world
	rows    state.MemoryRows
	applier state.Applier
	index   uint64
}

func newReplica(t *testing.T) *replica {
	r := &replica{world: newWorld(t, "n1")}
	r.keepers["n1"].o.View = func(_ uint16, f func(state.Reader)) error {
		f(&r.rows)
		return nil
	}
	return r
}

// record applies one entry.
func (r *replica) record(groups ...event.Group) {
	r.t.Helper()
	var records []state.Record
	for i := range groups {
		groups[i].At = r.now
		for _, e := range groups[i].Events {
			records = append(records, state.Record{ID: groups[i].ID, At: r.now, Term: 1, Event: e})
		}
	}
	r.index++
	for _, result := range r.applier.Apply(&r.rows, &r.rows, r.index, 1, event.Entry{Term: 1, Groups: groups}) {
		if result != state.Applied {
			r.t.Fatalf("entry %d is %v", r.index, result)
		}
	}
	r.keepers["n1"].OnApplied(1, r.index, records, append([]state.Change(nil), r.applier.Changes()...))
}

// accepted returns the group that accepts message n, which has the null sender and one recipient.
func (r *replica) accepted(n int) event.Group {
	id := mail.NewMessageID(r.now, 1, [5]byte{byte(n), byte(n >> 8)})
	return groupOf(id, &event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{recipientAt("lists.example")}}})
}

func groupOf(id mail.MessageID, events ...event.Event) event.Group {
	return event.Group{ID: id, Events: events}
}

func recipientAt(domain string) mail.Recipient {
	return mail.Recipient{Address: mail.Address{Local: "a", Domain: domain}}
}

// An alias is expanded, bounced and then partly delivered after all, each in another minute.
func TestRetractionsCrossMinutes(t *testing.T) {
	r := newReplica(t)
	first := r.accepted(1)
	member := event.Child{Recipient: recipientAt("one.example")}
	for _, g := range []event.Group{
		first,
		groupOf(first.ID, &event.Expanded{ExpectedCount: 1, Children: []event.Child{member, member, member}}),
		groupOf(first.ID, &event.Deferred{Recipients: []uint32{1, 2}, Error: event.ErrorConnect, Attempt: event.Attempt{Host: "old"}}),
		groupOf(first.ID, &event.Claimed{Number: 1, Recipients: []uint32{1}}),
		groupOf(first.ID, &event.Bounced{}),
		groupOf(first.ID, &event.Delivered{Recipients: []uint32{1}, Attempt: event.Attempt{Number: 1, Host: "new"}, OverridesRemoval: true}),
	} {
		r.now = r.now.Add(time.Minute)
		r.record(g)
		r.keepers["n1"].countPending(true)
	}
	hour, _ := ParseSpan("hour")
	for name, want := range map[Name][3]int64{
		{}: {3, 1, 2}, NameOf(Sender, "<>"): {3, 1, 2}, {Domain, "one.example"}: {3, 1, 2}, {Domain, "lists.example"}: {},
		{Host, "old"}: {0, 0, 1}, {Host, "new"}: {0, 1, 0},
	} {
		totals, err := r.keepers["n1"].Totals(t.Context(), name.Kind, hour)
		r.must(err)
		for _, row := range []Row{r.total("n1", name, "hour"), r.total("n1", name, "day"), *totals.Current[name.Text]} {
			if got := [3]int64{row[Recipients], row[Delivered], row[Failed]}; got != want {
				t.Errorf("%v has %v accepted, delivered and failed recipients, want %v", name, got, want)
			}
		}
	}
	series, err := r.keepers["n1"].Series(t.Context(), Name{}, hour)
	r.must(err)
	if got := [2]int64{series.Rows[58][Failed], series.Rows[59][Failed]}; got != [2]int64{2, 0} {
		t.Errorf("the last two minutes have %v failures, want 2 and 0", got)
	}
}

// Outcomes keep their names when the backlog is larger than the cache.
func TestLargeBacklogKeepsItsNames(t *testing.T) {
	const perEntry, count = 1000, (maxMessages/1000 + 1) * 1000
	r := newReplica(t)
	var bounces []event.Group
	for first := 0; first < count; first += perEntry {
		var groups []event.Group
		for n := range perEntry {
			g := r.accepted(first + n)
			groups = append(groups, g)
			bounces = append(bounces, groupOf(g.ID, &event.Bounced{}))
		}
		r.record(groups...)
	}
	r.record(bounces...)
	if got := r.total("n1", NameOf(Sender, "<>"), "hour"); got[Recipients] != count || got[Failed] != count {
		t.Errorf("the sender has %d recipients and %d failures, want %d of each", got[Recipients], got[Failed], count)
	}
}

// A node that has missed a message is ahead of one that has missed none, which must keep its own counts.
func TestLaggingNodeKeepsItsCompleteBucket(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	w.apply("n1", 1, 2)
	w.apply("n2", 2, 6)
	w.total("n1", Name{}, "hour") // copies the heavier bucket
	w.keepers["n1"].countPending(true)
	w.apply("n1", 3, 7)
	if got := w.total("n1", Name{}, "hour")[Messages]; got != 7 {
		t.Errorf("counted %d messages, want 7", got)
	}
}
