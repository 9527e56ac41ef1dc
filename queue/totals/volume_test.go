package totals

import (
	"testing"
	"time"
)

func TestMinutesHoldMoreThanOneRecordCan(t *testing.T) {
	var m Minutes
	for range 70_000 {
		m = m.Add(61, 1)
	}
	midnight := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	got := measureDay(midnight, []Series{{Minutes: []byte(m)}})
	if got.Peak != 70_000 || !got.PeakAt.Equal(midnight.Add(61*time.Minute)) || len(m) != 3*minuteRecordBytes {
		t.Errorf("volume = %+v in %d bytes, want 70000 messages at 01:01 in three records", got, len(m))
	}
}

func TestCountSinceBeginsWithinADay(t *testing.T) {
	since := time.Date(2027, 3, 2, 1, 0, 0, 0, time.UTC)
	minutes := []byte(Minutes("").Add(59, 1).Add(60, 10))
	var shard ShardSummary
	for day := dayOf(since) - 1; day <= dayOf(since)+1; day++ {
		shard.Series = append(shard.Series, Series{Day: day, Application: "shop", Minutes: minutes})
	}
	if got := CountSince(since, []ShardSummary{shard}); got["shop"] != 21 {
		t.Errorf("CountSince = %v, want 10 messages of the first day and 11 of the next", got)
	}
}
