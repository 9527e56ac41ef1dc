package history

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorumta/cluster/store/backup"
	"quorumta/cluster/store/snapshot"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// Write produces a valid backup in which each message is completed on the right day.
func TestWriteProducesValidHistory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup")
	until := time.Date(2026, 12, 21, 14, 0, 0, 0, time.UTC)
	o := Options{Messages: 1000, Shards: 3, From: until.Add(-72 * time.Hour), Until: until}
	if err := Write(t.Context(), path, o); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, sections, err := backup.Verify(file); err != nil || len(sections) != o.Shards {
		t.Fatalf("Verify = %v, %v, want %d sections", sections, err, o.Shards)
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		t.Fatal(err)
	}
	in, err := backup.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	ended := 0
	for range o.Shards {
		shard, err := in.Next()
		if err != nil {
			t.Fatal(err)
		}
		ended += countCompleted(t, shard)
	}
	if ended != o.Messages {
		t.Errorf("the backup has %d completed messages, want 1000", ended)
	}
}

// countCompleted checks a shard's history and returns its number of messages.
func countCompleted(t *testing.T, shard io.Reader) (ended int) {
	rows := &state.MemoryRows{}
	pairs := snapshot.NewReader(shard)
	if _, err := pairs.Header(); err != nil {
		t.Fatal(err)
	}
	if err := pairs.ReadPairs(func(key, value []byte) error { rows.Insert(key, value); return nil }); err != nil {
		t.Fatal(err)
	}
	if days := state.HistoryDays(rows); len(days) != 4 || state.ReadCounts(rows) != (state.Counts{}) {
		t.Errorf("days = %v and counts = %+v, want 4 days and an empty queue", days, state.ReadCounts(rows))
	}
	for _, day := range state.HistoryDays(rows) {
		state.EachCompleted(rows, day, "", "~", func(p state.CompletedMessage) bool {
			history := p.History()
			if accepted, ok := history[0].Event.(*event.Accepted); !ok || len(history) < 3 || keys.DayOf(p.LastRecordAt()) != day || accepted.ID != p.ID {
				t.Errorf("history of %s on day %d = %v, want its acceptance and at least 2 more events, ending that day", p.ID, day, history)
			}
			ended++
			return true
		})
	}
	return ended
}

func BenchmarkWrite(b *testing.B) {
	path := filepath.Join(b.TempDir(), "backup")
	if err := Write(b.Context(), path, Options{Messages: b.N, Shards: 1, From: time.Now().Add(-72 * time.Hour), Until: time.Now()}); err != nil {
		b.Fatal(err)
	}
	if info, err := os.Stat(path); err == nil {
		b.ReportMetric(float64(info.Size())/float64(b.N), "B/message")
	}
}
