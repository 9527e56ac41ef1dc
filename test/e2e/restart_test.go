package e2e

import (
	"context"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// The nodes are restarted one at a time under load. Clients of the stopping node get a 421 reply; the others
// notice nothing.
func TestPlannedRestartsRefuseNothing(t *testing.T) {
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Edit: shortDrain})
	loading, stop := context.WithCancel(t.Context())
	defer stop()
	l, err := tr.NewLoad(load.Options{Sessions: 12, Rate: 100, PerConnection: 20})
	if err != nil {
		t.Fatal(err)
	}
	loaded := make(chan load.Report, 1)
	go func() { loaded <- l.Run(loading) }()
	waitFor(t, "load to flow", func(context.Context) bool { return l.Report().Acknowledged > 100 })
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for _, n := range tr.Cluster.Nodes {
		if err := n.Stop(ctx); err != nil {
			t.Errorf("SIGTERM to %s: %v", n.Name, err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
		before := l.Report().Acknowledged
		waitFor(t, "load to flow again", func(context.Context) bool { return l.Report().Acknowledged > before+300 })
	}
	stop()
	report := <-loaded
	for _, r := range report.Rejections {
		if r.Code != 0 && r.Code != 421 {
			t.Errorf("%s replied at %s with %d %s, want only 421", r.Target, r.Stage, r.Code, r.Text)
		}
	}
	if n := report.Transient + report.Permanent + report.Unknown; n > 0 {
		t.Errorf("%d messages were not accepted, want 0", n)
	}
	t.Logf("%d messages, longest gap %.2f s", report.Acknowledged, report.LongestGap.Seconds)
	if report.LongestGap.Seconds > 5 { // on an idle machine it is below 0.9 s, the time of an election
		t.Errorf("no mail was accepted for %.2f s, want at most 5 s", report.LongestGap.Seconds)
	}
	if v := awaitVerdict(t, tr); !v.OK() || v.Duplicates > 0 {
		t.Errorf("verdict after the restarts = %+v, want no loss or duplicates", v)
	}
}
