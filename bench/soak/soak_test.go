package soak

import (
	"bytes"
	"testing"
	"time"

	"quorumta/internal/testenv"

	"quorumta/bench/load"
)

func TestShortSoakLosesNoMail(t *testing.T) {
	binary := testenv.Binary(t)
	r, err := Run(t.Context(), Options{
		Binary: binary, Dir: t.TempDir(), Nodes: 3, Rate: 40, Sessions: 2, Duration: 12 * time.Second, RestartInterval: 3 * time.Second,
		Drain: time.Minute, Seed: 1, Logf: func(line string) { t.Log(line) },
	})
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	if err := r.Print(&text); err != nil {
		t.Fatal(err)
	}
	// Check only for loss, since a busy machine may refuse mail.
	if !r.Verdict.OK() || r.Differences != 0 || len(r.Restarts) == 0 || r.Acknowledged < 100 {
		t.Errorf("report = %+v, want a passing verdict, equal replicas, restarts and at least 100 messages\n%s", r, &text)
	}
	if r.BouncesDue == 0 || r.Rejected < r.BouncesDue || r.Bounces < r.BouncesDue {
		t.Errorf("want a rejection and a bounce for each unknown recipient\n%s", &text)
	}
}

// A planned stop explains only 421 replies and broken connections, on that node and at that time.
func TestRefusalsExplained(t *testing.T) {
	at := func(s int) time.Time { return time.Date(2026, 1, 1, 0, 0, s, 0, time.UTC) }
	r := Report{Restarts: []NodeRestart{{Node: "n1", At: at(10), ReadyAt: at(14)}}}
	for name, c := range map[string]struct {
		rejection load.Rejection
		node      string
		want      bool
	}{
		"cut off":      {load.Rejection{At: at(10)}, "n1", true},
		"told to go":   {load.Rejection{At: at(12), Code: 421}, "n1", true},
		"try later":    {load.Rejection{At: at(12), Code: 451}, "n1", false},
		"another node": {load.Rejection{At: at(12), Code: 421}, "n2", false},
		"before":       {load.Rejection{At: at(9)}, "n1", false},
		"after":        {load.Rejection{At: at(18)}, "n1", false},
	} {
		if got := r.isExplained(c.rejection, c.node); got != c.want {
			t.Errorf("%s: explained = %v, want %v", name, got, c.want)
		}
	}
}

func TestLevelDetectsGrowth(t *testing.T) {
	var level, grows, steady ResourceSamples
	for i := range 30 {
		level = append(level, ResourceSample{Memory: int64(min(i, 10)) * 100, Goroutines: 50})
		grows = append(grows, ResourceSample{Memory: int64(i) * 100, Goroutines: 50})
		steady = append(steady, ResourceSample{Memory: 100, Goroutines: 50 + i*10})
	}
	if !level.HasLeveledOff() || grows.HasLeveledOff() || steady.HasLeveledOff() {
		t.Errorf("Level() = %v for stable usage, %v for growing memory and %v for growing goroutines, want true, false, false",
			level.HasLeveledOff(), grows.HasLeveledOff(), steady.HasLeveledOff())
	}
	if got := grows.PeakInThird(0).Memory; got != 900 {
		t.Errorf("Third(0).Memory = %d, want 900", got)
	}
}
