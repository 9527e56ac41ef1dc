package pressure

import (
	"log/slog"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
)

func TestFilesAreShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, err := NewFiles(slog.New(slog.DiscardHandler), noop.NewMeterProvider().Meter(""))
		if err != nil {
			t.Fatal(err)
		}
		var open int64
		f.limit, f.count = 100, func() (int64, error) { return open, nil }
		for _, step := range []struct {
			open  int64
			short bool
		}{{10, false}, {74, false}, {75, true}, {73, true}, {68, false}, {74, false}, {100, true}} {
			open = step.open
			time.Sleep(freshness) // virtual
			if f.Short() != step.short {
				t.Errorf("with %d open files: short %v", step.open, f.Short())
			}
		}
	})
}

func TestFilesFor(t *testing.T) {
	for _, n := range []int64{1, 300, 2500, 24_575, 24_576, 24_577, 100_000} {
		if most := FilesFor(n); ForClients(most) != n && ForClients(most-1) >= n || ForClients(most) < n {
			t.Errorf("%d are enough for %d, not for %d", most, ForClients(most), n)
		}
	}
}

func TestFilesAreCounted(t *testing.T) {
	before, err := countFiles()
	if err != nil {
		t.Fatal(err)
	}
	for range 50 {
		f, err := os.Open(os.DevNull)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
	if now, err := countFiles(); now != before+50 || err != nil {
		t.Errorf("%d files, after %d and 50 more: %v", now, before, err)
	}
}

// TestCrowded: what has come since the last count is noticed at once.
func TestCrowded(t *testing.T) {
	f, err := NewFiles(slog.New(slog.DiscardHandler), noop.NewMeterProvider().Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	f.limit = 4000 // few are open here
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if f.Crowded(conn) {
		t.Errorf("%d files are too many", f.open.Load())
	}
	f.limit = 4 // the connection has a higher number
	if !f.Crowded(conn) || !f.Short() {
		t.Error("nobody has noticed that files are short")
	}
}
