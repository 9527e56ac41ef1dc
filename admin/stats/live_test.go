package stats

import (
	"maps"
	"testing"
	"time"
)

// Replicas count the same records, so the cluster's counts are those of the most complete one, even after it
// has failed.
func TestLiveCountsEachRecordOnce(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	apply := func(node string, term uint64, entries []entry) {
		for _, e := range entries {
			for i := range e.records {
				e.records[i].Term = term
			}
			w.keepers[node].OnApplied(1, e.index, e.records, e.changes)
		}
	}
	last := func(node string, ago int) SecondCounts {
		seconds, _, err := w.keepers[node].Live(t.Context())
		w.must(err)
		return seconds[len(seconds)-1-ago]
	}
	first := w.sent(1, "ann@shop.example", 0)
	apply("n1", 1, first)
	apply("n1", 1, first) // applied again after a restart of the replica
	apply("n2", 1, first[:1])
	w.keepers["n1"].CountRejection()
	w.keepers["n2"].CountRejection()
	want := SecondCounts{Accepted: 2, Delivered: 1, Failed: 1, Rejected: 2}
	if got := last("n2", 0); got != want {
		t.Errorf("the current second = %+v, want %+v", got, want)
	}
	delete(w.keepers, "n1")
	w.now = w.now.Add(3 * time.Second)
	apply("n2", 2, w.sent(2, "ann@shop.example", 0)[:1])
	if before, gap, after := last("n2", 3), last("n2", 1), last("n2", 0); before != want || gap != (SecondCounts{}) || after != (SecondCounts{Accepted: 2}) {
		t.Errorf("the seconds around a failover = %+v, %+v, %+v; want the earlier counts, a gap and the new mail", before, gap, after)
	}
	w.now = w.now.Add(LiveSpan)
	k := w.keepers["n2"]
	if k.countPending(true); len(k.live.own)+len(k.live.copied) > 0 {
		t.Errorf("%d seconds remain after LiveSpan, want none", len(k.live.own)+len(k.live.copied))
	}
}

// Each change of leader is shown once and when it happened, even without mail and on a node that was down.
func TestLiveShowsEveryChangeOfLeader(t *testing.T) {
	w := newWorld(t, "n1", "n2", "n3")
	observe := func(after time.Duration, leader Leader, nodes ...string) {
		w.now = w.now.Add(after)
		for _, node := range nodes {
			w.keepers[node].live.observeLeaders(map[uint16]Leader{1: leader}, w.now.Unix())
		}
	}
	observe(0, Leader{"n1", 1}, "n1", "n2", "n3")
	observe(time.Second, Leader{"", 2}, "n2", "n3")
	observe(time.Second, Leader{"n3", 2}, "n3")
	observe(time.Second, Leader{"n3", 2}, "n2", "n3")
	w.start("n1")
	observe(20*time.Second, Leader{"n3", 2}, "n1", "n2", "n3")
	observe(3*time.Second, Leader{"n1", 3}, "n1", "n2", "n3")
	for node, k := range w.keepers {
		seconds, _, err := k.Live(t.Context())
		w.must(err)
		got := map[int]uint64{}
		for i, second := range seconds {
			if second.NewLeaders > 0 {
				got[len(seconds)-1-i] = second.NewLeaders
			}
		}
		if want := map[int]uint64{24: 1, 0: 1}; !maps.Equal(got, want) {
			t.Errorf("%s: changes by age in seconds = %v, want %v", node, got, want)
		}
	}
}
