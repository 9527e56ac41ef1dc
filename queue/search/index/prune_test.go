package index

import (
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/testenv"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

func TestExpiredDaysFreeDiskSpaceWithoutNewMail(t *testing.T) {
	x, _ := startIndex(t, vfs.NewMem())
	s := x.shard(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	db := dbOf(x)
	const day, rowCount, rowBytes = 1, 256, 64 << 10
	value := make([]byte, rowBytes)
	_, _ = rand.Read(value)
	for i := range rowCount {
		if err := db.Set(append(dayKey(rowBucket, 1, day), byte(i)), value, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(db.Flush(), db.Compact(t.Context(), []byte{0}, []byte{0xff}, false)); err != nil {
		t.Fatal(err)
	}
	s.segments = []segment{{day: day}}
	before := db.Metrics().Total().TablesSize

	rows := &state.MemoryRows{}
	later := acceptedRecord(0, 1)
	state.Apply(rows, rows, 1, 1, event.Entry{Term: 1, Groups: []event.Group{{ID: later.ID, At: later.At, Events: []event.Event{later.Event}}}})
	x.o.View = func(_ uint16, f func(state.Reader)) error {
		f(rows)
		return nil
	}
	if err := s.prune(); err != nil {
		t.Fatal(err)
	}
	testenv.WaitFor(t, time.Minute, "the space to be freed", func() bool { return db.Metrics().Total().TablesSize < before/2 })
}
