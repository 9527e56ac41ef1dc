package state

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
	"quorumta/queue/totals"
)

// acceptSized accepts a message of a size, and applies further events in the same group.
func (c *countingShard) acceptSized(application string, size int, more ...event.Event) mail.MessageID {
	c.t.Helper()
	a := c.message(application, 1)
	a.Content = make([]byte, size)
	a.Size = int64(size)
	c.expect(Applied, a.ID, append([]event.Event{a}, more...)...)
	return a.ID
}

// measure returns the volumes of March in some shards.
func measure(applications []string, shards ...*countingShard) totals.Volumes {
	var summaries []totals.ShardSummary
	for _, c := range shards {
		summary := c.sum(march, applications...)
		summary.Series, _ = ReadSeries(c.s, totals.Query{Month: march, Applications: applications}, nil)
		summaries = append(summaries, summary)
	}
	return totals.Measure(march, summaries)
}

func TestVolumeIsThatOfTheWholeCluster(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	shards := []*countingShard{newCountingShard(t, 1), newCountingShard(t, 2), newCountingShard(t, 3)}
	want := map[string]totals.Volume{}
	for minute := range 200 {
		start := march.Add(time.Duration(minute+1340) * time.Minute) // across midnight
		counts := map[string]int64{}
		for second := range random.IntN(12) {
			c := shards[random.IntN(len(shards))]
			c.now = start.Add(time.Duration(second*5) * time.Second)
			application := fmt.Sprint("app", random.IntN(2))
			size := random.IntN(100)
			c.acceptSized(application, size, &event.Removed{})
			for _, name := range []string{application, "all"} {
				counts[name]++
				v := want[name]
				v.Messages++
				v.Bytes += int64(size)
				if counts[name] > v.Peak {
					v.Peak = counts[name]
					v.PeakAt = start
				}
				want[name] = v
			}
		}
	}
	check := func(when string, shards ...*countingShard) {
		got := measure(nil, shards...)
		if got.Total != want["all"] || got.Applications["app0"] != want["app0"] || got.Applications["app1"] != want["app1"] {
			t.Errorf("%s: total %+v and %+v, want %+v", when, got.Total, got.Applications, want)
		}
		if got := measure([]string{"app1"}, shards...).Total; got != want["app1"] {
			t.Errorf("%s: the selection has %+v, want %+v", when, got, want["app1"])
		}
	}
	check("at first", shards...)
	page, _ := CopyTotals(shards[2].s, 3, nil)
	shards[0].expect(Applied, "", page)
	check("while a shard is retiring", shards...)
	check("after it is deleted", shards[:2]...)

	row, _ := readRow(shards[1].s, new(keys.Buffer).Totals(keys.DayOf(march), applicationHash("app0")), describeTotalsRow)
	if size := len(codec.Append(nil, row, describeTotalsRow)); size > 2*maxRecentMinutesBytes {
		t.Errorf("the row that every message rewrites has %d bytes", size)
	}
}

func TestVolumeOmitsOlderAndWithdrawnMessages(t *testing.T) {
	c := newCountingShard(t, 1)
	c.unmeasured = true
	older := c.acceptSized("shop", 1000)
	c.unmeasured = false
	c.acceptSized("shop", 10)
	withdrawn := c.acceptSized("shop", 100)
	c.now = c.now.Add(time.Minute)
	c.acceptSized("shop", 1)
	c.expect(Applied, older, &event.Removed{Withdrawn: true})
	c.expect(Applied, withdrawn, &event.Removed{Withdrawn: true})
	if got, want := measure(nil, c).Total, (totals.Volume{Messages: 2, Bytes: 11, Peak: 1, PeakAt: march}); got != want {
		t.Errorf("volume = %+v, want %+v", got, want)
	}
}

func TestSeriesComeInPages(t *testing.T) {
	c := newCountingShard(t, 1)
	const count = 1000
	copied := &event.TotalsCopied{Origin: 7}
	var minutes totals.Minutes
	for minute := range uint16(24 * 60) {
		minutes = minutes.Add(minute, 1)
	}
	for i := range count {
		copied.Rows = append(copied.Rows, totals.Row{Day: keys.DayOf(march), Application: fmt.Sprint("app", i), Minutes: minutes})
	}
	c.expect(Applied, "", copied)
	first, cursor := ReadSeries(c.s, totals.Query{Month: march}, nil)
	second, end := ReadSeries(c.s, totals.Query{Month: march}, cursor)
	if cursor == nil || end != nil || len(first)+len(second) != count {
		t.Errorf("pages of %d and %d series, want %d in two pages", len(first), len(second), count)
	}
}
