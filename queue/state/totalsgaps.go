package state

import (
	"slices"
	"time"

	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
	"quorumta/queue/totals"
)

// AddTotalsGap records that the daily totals of a restored or recovered shard may lack mail. Call it before the shard
// is suspended and its Raft group is first opened, with the same gap for every replica.
func AddTotalsGap(r Reader, w Writer, gap totals.Gap) {
	s := readShard(r)
	s.totals.start(r, w, s.lastTimestamp)
	s.totals.gapOpen = s.totals.gapOpen || gap.Until.IsZero()
	s.totals.ArchivedVersion = 0 // the other shard's data may be older than the copy
	addGap(r, w, gap)
	w.Set(keys.ShardKey(), codec.Append(nil, &s, describeShard))
}

// start begins the totals unless they have begun. previous is the time of the shard's last uncounted entry, if any.
func (h *totalsHeader) start(r Reader, w Writer, previous time.Time) {
	if !h.started && !previous.IsZero() {
		addGap(r, w, totals.Gap{Cause: totals.NotCounted, Until: previous})
	}
	h.started = true
}

// closeGaps ends the gaps that have no end.
func (h *totalsHeader) closeGaps(r Reader, w Writer, now time.Time) {
	if !h.gapOpen {
		return
	}
	gaps := readGaps(r)
	for i := range gaps {
		gaps[i].Until = timeOrDefault(gaps[i].Until, now)
	}
	writeGaps(w, gaps)
	h.gapOpen = false
}

// addGap stores a gap unless the shard has it.
func addGap(r Reader, w Writer, gap totals.Gap) {
	gaps := readGaps(r)
	isSame := func(g totals.Gap) bool {
		return g.Cause == gap.Cause && g.From.Equal(gap.From) && g.Until.Equal(gap.Until)
	}
	if !slices.ContainsFunc(gaps, isSame) {
		writeGaps(w, append(gaps, gap))
	}
}

// pruneGaps deletes the gaps that ended before a time.
func pruneGaps(r Reader, w Writer, before time.Time) {
	writeGaps(w, slices.DeleteFunc(readGaps(r), func(g totals.Gap) bool { return !g.Until.IsZero() && g.Until.Before(before) }))
}

// readGaps returns the stored gaps.
func readGaps(r Reader) []totals.Gap {
	if gaps, ok := readRow(r, []byte{keys.Totals}, describeGaps); ok {
		return *gaps
	}
	return nil
}

// writeGaps replaces the stored gaps.
func writeGaps(w Writer, gaps []totals.Gap) {
	if len(gaps) == 0 {
		w.Delete([]byte{keys.Totals})
		return
	}
	w.Set([]byte{keys.Totals}, codec.Append(nil, &gaps, describeGaps))
}

// describeGaps encodes or decodes the row of gaps.
func describeGaps(f *codec.Fields, gaps *[]totals.Gap) {
	codec.List(f, 1, gaps, event.DescribeTotalsGap)
}
