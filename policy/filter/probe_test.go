package filter_test

import (
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
	"quorumta/policy/filter/scanner"
)

func TestProbeNeedsOneWorkingServer(t *testing.T) {
	var h hanging
	f := filter.Configured{Filter: scanner.NewClamd(filtertest.Options(t, time.Minute, testenv.ReserveAddress(t).String(), filtertest.Listen(t, h.serve)))}
	for _, works := range []bool{false, true} {
		h.pongs.Store(works)
		if err := f.Probe(t.Context()); (err == nil) != works {
			t.Errorf("Probe() = %v, want success: %t", err, works)
		}
	}
}

func TestProbeFailsIfOnlyPingsWork(t *testing.T) {
	var h hanging
	h.hangs.Store(true)
	h.pongs.Store(true)
	f := filter.Configured{Filter: scanner.NewClamd(filtertest.Options(t, 100*time.Millisecond, filtertest.Listen(t, h.serve)))}
	for range 5 {
		if _, err := filtertest.Scan(t, f.Filter, filtertest.SampleMail(), strings.NewReader(message)); err == nil {
			t.Fatal("the scan succeeded")
		}
	}
	if f.Probe(t.Context()) == nil {
		t.Error("Probe() succeeded although every scan fails")
	}
}
