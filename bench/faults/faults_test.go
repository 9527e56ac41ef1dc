package faults

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

func TestKillLeaderRoundPasses(t *testing.T) {
	report, err := Run(t.Context(), Options{
		Binary: testenv.Binary(t), Dir: t.TempDir(), Faults: []string{"kill-leader"}, Seed: 1, Duration: 5 * time.Second, Rate: 20, LoopbackOnly: true,
	}, func(line string) { t.Log(line) })
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	if err := report.Print(&text); err != nil {
		t.Fatal(err)
	}
	r := report.Results[0]
	if !report.OK() || r.Acknowledged == 0 || len(r.Restarted) != 1 || r.Restarted[0] != r.Victim {
		t.Errorf("result = %+v, want OK with acknowledged mail and only the victim restarted\n%s", r, &text)
	}
}

func TestSeedRepeatsTheSequence(t *testing.T) {
	order := func(seed uint64) string {
		t.Helper()
		all, err := Options{Seed: seed}.sequence()
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, f := range all {
			names = append(names, f.name)
		}
		text := strings.Join(names, " ")
		slices.Sort(names)
		want := Names()
		slices.Sort(want)
		if !slices.Equal(names, want) {
			t.Fatalf("sequence = %s, want every fault exactly once", text)
		}
		return text
	}
	one, again := order(1), order(1)
	if one != again {
		t.Error("the same seed produced different sequences")
	}
	if one == order(2) {
		t.Error("different seeds produced the same sequence")
	}
}

func TestUnknownFaultIsRejected(t *testing.T) {
	_, err := Run(t.Context(), Options{Faults: []string{"earthquake"}}, func(string) {})
	if err == nil || !strings.Contains(err.Error(), "kill-leader") {
		t.Errorf("Run with an unknown fault = %v, want an error that lists the faults", err)
	}
}

func TestPlainTestbedSkipsUnsupportedFaults(t *testing.T) {
	report, err := Run(t.Context(), Options{Faults: []string{"cut-off", "disk-full"}, LoopbackOnly: true}, func(string) {})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range report.Results {
		if r.SkipReason == "" {
			t.Errorf("%s ran on a plain testbed, want it skipped", r.Fault)
		}
	}
	if !report.OK() {
		t.Error("OK() = false for skipped faults, want true")
	}
}

func TestRunStopsWhenCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Run(ctx, Options{LoopbackOnly: true}, func(string) {}); !errors.Is(err, context.Canceled) {
		t.Errorf("Run with a canceled context = %v, want context.Canceled", err)
	}
}

func TestResultIsOKOnlyIfGuaranteesHeld(t *testing.T) {
	bad := map[string]Result{
		"lost":        {Outcome: Outcome{Lost: 1}},
		"5xx":         {Outcome: Outcome{Permanent: 1}},
		"unexpected":  {Outcome: Outcome{Unexpected: 1}},
		"copies":      {Outcome: Outcome{UnexplainedDuplicates: 1}},
		"differences": {Differences: 1},
		"problem":     {Problem: "no leader"},
	}
	for desc, r := range bad {
		if r.OK() || (Report{Results: []Result{{}, r}}).OK() {
			t.Errorf("%s: OK() = true, want false", desc)
		}
	}
	if !(Result{Transient: 5, Unknown: 5, Duplicates: 5, InDoubt: 5}).OK() {
		t.Error("OK() = false with only deferrals and in-doubt duplicates, want true")
	}
}
