package state

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
	"quorumta/queue/state/rowcache"
	"quorumta/queue/totals"
)

var march = time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)

// countingShard is a shard with a clock. Its entries have Entry.Wall unless older is set, and
// Entry.Measured unless unmeasured is set.
type countingShard struct {
	t                 *testing.T
	id                uint16
	s                 mapStore
	now               time.Time
	older, unmeasured bool
	index             uint64
}

func newCountingShard(t *testing.T, id uint16) *countingShard {
	return &countingShard{t: t, id: id, s: mapStore{}, now: march}
}

func (c *countingShard) expect(want Result, id mail.MessageID, events ...event.Event) {
	c.t.Helper()
	c.index++
	e := event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: c.now, Events: events}}}
	if !c.older {
		e.Wall = c.now
		e.Measured = !c.unmeasured
	}
	if got := Apply(c.s, c.s, c.index, 1, reencode(c.t, e))[0]; got != want {
		c.t.Fatalf("Apply(%v) = %v, want %v", events[0].Kind(), got, want)
	}
}

func (c *countingShard) message(application string, recipients int) *event.Accepted {
	c.t.Helper()
	owner, err := mail.ParseApplication(application)
	if err != nil {
		c.t.Fatal(err)
	}
	return &event.Accepted{
		ID: mail.NewMessageID(c.now, c.id, [5]byte{byte(c.index >> 8), byte(c.index)}), AssignedApplication: owner,
		Envelope: mail.Envelope{Recipients: make([]mail.Recipient, recipients)},
	}
}

// accept adds a message, and applies further events in the same group.
func (c *countingShard) accept(application string, recipients int, more ...event.Event) mail.MessageID {
	c.t.Helper()
	a := c.message(application, recipients)
	c.expect(Applied, a.ID, append([]event.Event{a}, more...)...)
	return a.ID
}

func (c *countingShard) sum(month time.Time, applications ...string) totals.ShardSummary {
	return SumTotals(c.s, c.id, totals.Query{Month: month, Applications: applications})
}

func claimOf(recipients ...uint32) event.Event {
	return &event.Claimed{Number: 1, Recipients: recipients}
}

func deliveryOf(recipients ...uint32) event.Event {
	return &event.Delivered{Recipients: recipients, Attempt: event.Attempt{Number: 1}}
}

func TestTotalsCountEachRecipientOnce(t *testing.T) {
	c := newCountingShard(t, 1)
	c.now = march.AddDate(0, 1, 0).Add(-time.Second)
	start := c.now
	c.accept("list", 2, &event.Expanded{Children: make([]event.Child, 3)}, &event.Expanded{Recipient: 1, IntentionallyEmpty: true})
	c.accept("edited", 2, &event.Edited{ExpectedCount: 2, Drop: []uint32{0}, Add: []event.Addition{{Replaces: 2}, {}}}, &event.Bounced{})
	c.expect(Applied, c.accept("withdrawn", 2), &event.Removed{Withdrawn: true})
	c.expect(Applied, c.accept("half-withdrawn", 2, claimOf(0), deliveryOf(0)), &event.Removed{Withdrawn: true})
	scheduled := c.message("scheduled", 1)
	scheduled.Due = start.Add(time.Hour)
	c.expect(Applied, scheduled.ID, scheduled)
	c.expect(Duplicate, scheduled.ID, scheduled)

	id := c.accept("shop", 7, claimOf(0, 1, 2, 3, 4, 5))
	bounce := c.message("shop", 1)
	bounce.Cause = id
	c.expect(Applied, id, &event.Failed{Recipients: []uint32{6}}, bounce)
	c.expect(Applied, bounce.ID, &event.Expired{Recipients: []uint32{0}})
	c.expect(Malformed, id, deliveryOf(0), deliveryOf(99))
	for i, limit := range []time.Duration{10 * time.Second, time.Minute, time.Hour} {
		c.now = start.Add(limit)
		c.expect(Applied, id, deliveryOf(uint32(2*i)))
		c.now = c.now.Add(time.Millisecond)
		c.expect(Applied, id, deliveryOf(uint32(2*i), uint32(2*i+1)))
	}
	c.expect(Applied, scheduled.ID, claimOf(0), deliveryOf(0))

	prompt := totals.Counts{Messages: 1, Accepted: 1, Delivered: 1, Within10s: 1, Within1m: 1, Within1h: 1}
	want := map[string]totals.Counts{
		"shop":         {Messages: 1, Accepted: 7, Delivered: 6, Failed: 1, Within10s: 1, Within1m: 3, Within1h: 5},
		"system:relay": {Messages: 1, Accepted: 1, Failed: 1},
		"list":         {Messages: 1, Accepted: 4, Removed: 1},
		"edited":       {Messages: 1, Accepted: 3, Failed: 2, Removed: 1},
		"scheduled":    prompt, "half-withdrawn": prompt,
	}
	if got := c.sum(march); !maps.Equal(got.Own.Applications, want) || got.Own.Days[30].Delivered != 8 || got.Gaps != nil {
		t.Errorf("March = %+v, want %+v on its last day, and no gaps", got, want)
	}
	if got := c.sum(totals.MonthOf(c.now)).Own.Applications; len(got) > 0 {
		t.Errorf("April = %+v, want nothing", got)
	}
}

// In any history, the totals account for exactly the queued recipients, however the groups are batched.
func TestTotalsOfRandomHistories(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &historian{t: t, s: mapStore{}, now: epoch, term: 1}
		var steps []step
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			st := h.step()
			st.wall = march
			steps = append(steps, st)
			Apply(h.s, h.s, 1, st.term, reencode(t, event.Entry{Term: st.decided, Wall: st.wall, Groups: []event.Group{st.group}}))
		}
		var queued int64
		EachQueued(h.s, "", func(id mail.MessageID) bool {
			m, _ := Load(h.s, id)
			queued += int64(len(slices.DeleteFunc(m.Recipients, func(r Recipient) bool { return !r.Phase.IsQueued() })))
			return true
		})
		if c := SumTotals(h.s, 1, totals.Query{Month: march}).Own.Days[0]; c.Accepted != c.Delivered+c.Failed+c.Removed+queued {
			t.Fatalf("totals = %+v with %d queued recipients", c, queued)
		}
		if other, _ := replay(t, steps, &rowcache.Cache{}); !h.s.equal(other) {
			t.Fatal("two members differ")
		}
	})
}

func TestTotalsStartWithTheUpgrade(t *testing.T) {
	c := newCountingShard(t, 1)
	c.older = true
	old := c.accept("shop", 1)
	gaps := []totals.Gap{{Cause: totals.NotCounted, Until: march}}
	if got := c.sum(march); readShard(c.s).totals != (totalsHeader{}) || len(got.Own.Applications) > 0 || !slices.Equal(got.Gaps, gaps) {
		t.Errorf("before the upgrade: %+v, want only a gap and an unchanged format", got)
	}
	c.older = false
	c.now = march.Add(time.Hour)
	c.expect(Applied, old, claimOf(0), deliveryOf(0))
	c.older = true // a new leader has yet to learn of the upgrade
	c.accept("shop", 2)
	if got := c.sum(march); got.Own.Days[0] != (totals.Counts{Messages: 1, Accepted: 2}) || !slices.Equal(got.Gaps, gaps) {
		t.Errorf("after the upgrade: %+v, want the second message and the gap", got)
	}
}

func TestTotalsFollowACorrectedClock(t *testing.T) {
	c := newCountingShard(t, 1)
	c.accept("shop", 1)
	c.now = march.AddDate(5, 0, 0)
	c.accept("shop", 1)
	c.now = march
	c.accept("shop", 1)
	if got := c.sum(march).Own.Days[0].Messages; got != 2 {
		t.Errorf("%d messages, want those before and after the wrong clock", got)
	}
}

func TestTotalsExpireAfter13Months(t *testing.T) {
	c := newCountingShard(t, 1)
	AddTotalsGap(c.s, c.s, totals.Gap{Cause: totals.Restored, From: march})
	stuck := c.accept("shop", 1)
	pruneAt := func(at time.Time) {
		c.now = at.Add(-48 * time.Hour)
		day := completionDay(c.accept("shop", 1, &event.Removed{}), LastTimestamp(c.s))
		c.now = at
		c.expect(Applied, "", &event.Pruned{Day: day})
	}
	pruneAt(march.AddDate(0, 14, 0).Add(-time.Second))
	if got := c.sum(march); got.Own.Days[0].Messages != 1 || len(got.Gaps) != 1 {
		t.Errorf("in the 13th month: %+v, want the message and the gap", got)
	}
	pruneAt(march.AddDate(0, 14, 3))
	c.expect(Applied, stuck, &event.Removed{})
	c.s.Scan([]byte{keys.Totals}, totalsDayKey(keys.DayOf(march)+1), func(key, _ []byte) bool {
		t.Errorf("the row %q remains in the 14th month", key)
		return true
	})
}

func TestTotalsAreBoundedAndCopied(t *testing.T) {
	c := newCountingShard(t, 2)
	for i := range totals.MaxNames + 5 {
		c.accept(fmt.Sprintf("client:10.0.%d.%d", i/256, i%256), 1, &event.Removed{})
	}
	c.accept("shop", 1, &event.Removed{})
	all := c.sum(march).Own
	if len(all.Applications) != totals.MaxNames+2 || all.Applications[totals.OtherClients].Removed != 5 || !all.Overflowed {
		t.Errorf("%d rows and %+v for other clients, want the limit and 5 messages", len(all.Applications), all.Applications[totals.OtherClients])
	}
	for name, want := range map[string]bool{"shop": false, "idle": false, "client:10.0.0.0": false, "client:10.0.3.236": true} {
		if got := c.sum(march, name).Own.Overflowed; got != want {
			t.Errorf("Overflowed for %s = %t, want %t", name, got, want)
		}
	}

	pages := func() (list []*event.TotalsCopied) {
		for cursor := []byte(nil); len(list) == 0 || cursor != nil; {
			var page *event.TotalsCopied
			page, cursor = CopyTotals(c.s, c.id, cursor)
			list = append(list, page)
		}
		return list
	}
	outdated := pages()
	c.accept("shop", 1, &event.Removed{})
	current := pages()
	target := newCountingShard(t, 1)
	target.accept("shop", 1)
	for _, page := range slices.Concat(outdated, current, current, outdated) {
		target.expect(Applied, "", page)
	}
	for _, shards := range [][]totals.ShardSummary{{target.sum(march), c.sum(march)}, {target.sum(march)}} {
		if got, _ := totals.Combine(shards); got.Applications["shop"].Messages != 3 || got.Days[0].Messages != totals.MaxNames+8 {
			t.Errorf("%d shards have %+v, want each message once", len(shards), got.Days[0])
		}
	}
	c.now = march.AddDate(0, 0, 2)
	c.expect(Applied, "", &event.Pruned{Day: keys.DayOf(march)})
	c.expect(Stale, "", &event.TotalsArchived{Version: outdated[0].Version})
	if IsEmpty(c.s) {
		t.Error("the shard can be deleted before its totals are archived")
	}
	c.expect(Applied, "", &event.TotalsArchived{Version: current[0].Version})
	if !IsEmpty(c.s) {
		t.Error("the shard cannot be deleted although its totals are archived")
	}
}
