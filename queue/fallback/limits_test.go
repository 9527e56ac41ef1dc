package fallback

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/internal/encryption"
	"quorumta/queue/intake"
)

// openWithMessages opens a queue in which an earlier process has left messages. It also returns the size of each.
func openWithMessages(t *testing.T, count int) (q *Queue, fileBytes int64) {
	f, _, _ := generateFile(t, 1)
	must(t, f.fs.MkdirAll("data/"+Dir, 0o700))
	for i := range count {
		must(t, f.fs.Link(f.path, fmt.Sprint("data/", Dir, "/", i, localSuffix)))
	}
	q, err := Open(Options{
		FS: f.fs, DataDir: "data", SpoolDir: t.TempDir(), Keys: encryption.FixedKeys{}, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
		Enabled: func() bool { return true }, CheckEligible: func() error { return nil },
	})
	must(t, err)
	return q, f.size
}

// expectFull checks that a message of the given size is refused with the error that clients see as 452.
func expectFull(t *testing.T, q *Queue, size int64) {
	t.Helper()
	if _, err := (&Upload{q: q, size: size}).store(intake.Submission{}); !errors.Is(err, intake.ErrDiskFull) {
		t.Fatalf("storing %d bytes returned %v, want ErrDiskFull", size, err)
	}
}

func TestQueueHoldsTenThousandMessages(t *testing.T) {
	q, _ := openWithMessages(t, 9_999)
	must(t, q.Ready())
	must(t, q.reserve(1)) // the last message is being written
	expectFull(t, q, 1)
	if err := q.Ready(); !errors.Is(err, intake.ErrDiskFull) {
		t.Errorf("Ready() = %v on a full queue", err)
	}
	q.remove(<-q.arrivals)
	must(t, q.reserve(1))
	expectFull(t, q, 1)
}

func TestOnlyTheDiskLimitsSurvivalMode(t *testing.T) {
	q, _ := openWithMessages(t, 0)
	q.o.Cluster = newCluster(t)
	q.o.Enabled = func() bool { return false }
	disk := &sizedDisk{q.o.FS, 10e9}
	q.o.FS = disk
	q.o.MinFreeBytes = 2e9
	must(t, q.Survive("ann", "", time.Hour))
	for range 2 * maxMessages {
		must(t, q.reserve(1))
	}
	disk.freeBytes = 100e6
	expectFull(t, q, 1)
}

func TestQueueHoldsOneGigabyte(t *testing.T) {
	q, fileBytes := openWithMessages(t, 3)
	must(t, q.reserve(1))
	f, _, _ := generateFile(t, 1)
	q.add(f, 1) // the whole file counts, not only the content
	for stored := int64(4); stored >= 0; stored-- {
		free := 1e9 - stored*fileBytes
		expectFull(t, q, free)
		must(t, q.reserve(free-1))
		expectFull(t, q, 1)
		q.unreserve(free - 1)
		if stored > 0 {
			q.remove(<-q.arrivals)
		}
	}
}

// sizedDisk reports a fixed amount of free space.
type sizedDisk struct {
	vfs.FS
	freeBytes uint64
}

func (d sizedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.freeBytes}, nil
}

func TestCapacityGrowsWithTheDisk(t *testing.T) {
	const size = 20e6
	for freeBytes, want := range map[uint64]int{100e6: 0, 600e6: 20, 2e9: 49, 8e9: 100, 62e9: 1000} {
		q, _ := openWithMessages(t, 0)
		disk := &sizedDisk{q.o.FS, freeBytes}
		q.o.FS = disk
		q.o.MinFreeBytes = 2e9
		for q.reserve(size) == nil {
			disk.freeBytes -= size
		}
		if q.reservedMessages != want {
			t.Errorf("%d free bytes hold %d messages, want %d", freeBytes, q.reservedMessages, want)
		}
	}
}

// readOnlyDisk cannot create files.
type readOnlyDisk struct{ vfs.FS }

func (readOnlyDisk) Create(string, vfs.DiskWriteCategory) (vfs.File, error) {
	return nil, errors.ErrUnsupported
}

func TestFailedWriteUsesNoCapacity(t *testing.T) {
	q, _ := openWithMessages(t, 0)
	q.o.FS = readOnlyDisk{q.o.FS}
	for range 2 {
		if _, err := (&Upload{q: q, size: 600e6}).store(intake.Submission{}); !errors.Is(err, errors.ErrUnsupported) {
			t.Fatalf("got %v, want the error of the disk", err)
		}
	}
}
