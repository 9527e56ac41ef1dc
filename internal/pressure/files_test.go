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

func TestFileShortageHasHysteresis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, err := NewFileMonitor(slog.New(slog.DiscardHandler), noop.NewMeterProvider().Meter(""))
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
			time.Sleep(maxReadingAge) // virtual
			if f.Low() != step.short {
				t.Errorf("Low() with %d open files = %v, want %v", step.open, f.Low(), step.short)
			}
		}
	})
}

func TestRequiredFileLimitInvertsThreshold(t *testing.T) {
	for _, n := range []int64{1, 300, 2500, 24_575, 24_576, 24_577, 100_000} {
		if threshold := RequiredFileLimit(n); ClientThreshold(threshold) != n && ClientThreshold(threshold-1) >= n || ClientThreshold(threshold) < n {
			t.Errorf("the limit %d has the client threshold %d, want %d", threshold, ClientThreshold(threshold), n)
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
		t.Errorf("countFiles() = %d, want %d + 50 (error %v)", now, before, err)
	}
}

// TestCrowdedDetectsShortageImmediately checks that descriptors opened since the last count are noticed.
func TestCrowdedDetectsShortageImmediately(t *testing.T) {
	f, err := NewFileMonitor(slog.New(slog.DiscardHandler), noop.NewMeterProvider().Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	f.limit = 4000 // far more than are open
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
	if f.Overloaded(conn) {
		t.Errorf("Overloaded() = true with %d open files, want false", f.open.Load())
	}
	f.limit = 4 // below the connection's descriptor number
	if !f.Overloaded(conn) || !f.Low() {
		t.Error("Overloaded() or Low() = false above the limit, want true")
	}
}
