package main

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// With the load sent directly to the sink, the verdict fails only if the sink drops mail.
func TestRunFailsOnlyWhenMailIsLost(t *testing.T) {
	for drop, want := range map[int64]error{0: nil, 60: errVerdict} {
		address := testenv.ReserveAddress(t).String()
		c := runCmd{
			Targets: []string{address}, Sessions: 4, Count: 100, JSON: true,
			Listen: address, Control: testenv.ReserveAddress(t).String(), DropEvery: drop,
			SettleTime: 100 * time.Millisecond,
		}
		if err := c.Run(t.Context()); !errors.Is(err, want) {
			t.Errorf("Run with --drop %d = %v, want %v", drop, err, want)
		}
	}
}

// The verdict is the same when the records pass through files.
func TestVerdictReadsFiles(t *testing.T) {
	for drop, want := range map[int64]error{0: nil, 60: errVerdict} {
		dir := t.TempDir()
		records, seen := filepath.Join(dir, "load"), filepath.Join(dir, "sink")
		s, stop, err := sinkFlags{Listen: "127.0.0.1:0", DropEvery: drop}.start(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		l := loadCmd{Targets: []string{s.Address()}, Count: 100, Out: records}
		if err := errors.Join(l.Run(t.Context()), stop(), writeSink(seen, s)); err != nil {
			t.Fatal(err)
		}
		v := verdictCmd{Load: []string{records}, Sink: []string{seen}}
		if err := v.Run(); !errors.Is(err, want) {
			t.Errorf("verdict with --drop %d = %v, want %v", drop, err, want)
		}
	}
}
