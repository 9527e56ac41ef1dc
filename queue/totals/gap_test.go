package totals

import (
	"slices"
	"testing"
	"time"
)

func TestGapsAffectOnlyTheirMonths(t *testing.T) {
	date := func(month time.Month, day int) time.Time { return time.Date(2027, month, day, 0, 0, 0, 0, time.UTC) }
	upgrade := Gap{Cause: NotCounted, Until: date(2, 9)}
	restore := Gap{Restored, date(4, 30), date(5, 2)}
	gaps := []Gap{
		{Cause: Restored, From: restore.From}, {Restored, restore.From, date(6, 5)}, // idle shards
		restore, upgrade, {Cause: NotCounted, Until: date(2, 3)},
	}
	for month, want := range map[time.Month][]Gap{1: {upgrade}, 2: {upgrade}, 3: nil, 4: {restore}, 5: {restore}, 6: nil} {
		if got := MergeGaps(gaps, date(month, 1), date(7, 1)); !slices.Equal(got, want) {
			t.Errorf("gaps in %s = %v, want %v", month, got, want)
		}
	}
}
