package group

import (
	"math/rand/v2"
	"testing"
)

// extend appends up to three terms to a copy of a log. stamp distinguishes their entries from any others.
func extend(random *rand.Rand, log []EntryID, stamp int64) []EntryID {
	log = log[:len(log):len(log)]
	for range 1 + random.IntN(3) {
		term := log[len(log)-1].Term + 1 + random.Uint64N(2)
		for range 1 + random.IntN(3) {
			log = append(log, EntryID{Index: uint64(len(log) + 1), Term: term, AppendedAtNanos: stamp})
		}
	}
	return log
}

// summarize returns the summary of a log whose first committed entries are committed.
func summarize(log []EntryID, committed int) HistorySummary {
	s := HistorySummary{Committed: log[committed-1]}
	s.Committed.AppendedAtNanos = 0 // as after compaction
	for i := 1; i < len(log); i++ {
		start := TermStart{log[i], log[i-1].Term}
		if start.Term == start.PreviousTerm {
			continue
		}
		if i < committed {
			s.Starts = append(s.Starts, start)
		} else {
			s.Pending = append(s.Pending, start)
		}
	}
	return s
}

// Two histories conflict whenever both have committed beyond a fork, and never if one is a prefix of the other.
func TestCompareFindsExactlyTheForks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		original := extend(random, []EntryID{{Index: 1, Term: 1}}, 1)
		common := 1 + random.IntN(len(original)-1)
		forked := extend(random, original[:common], 2)
		a := summarize(original, common+1+random.IntN(len(original)-common))
		b := summarize(forked, common+1+random.IntN(len(forked)-common))
		if compareHistories(a, b) == nil || compareHistories(b, a) == nil {
			t.Fatalf("found no conflict between %v and %v", a, b)
		}
		lagging := summarize(original[:common], 1+random.IntN(common))
		for _, ahead := range []HistorySummary{a, b} {
			if compareHistories(lagging, ahead) != nil || compareHistories(ahead, lagging) != nil {
				t.Fatalf("found a conflict between %v and %v", lagging, ahead)
			}
		}
	}
}
