package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// A rate limit applies to three nodes together and survives their restarts, until an operator resets the
// counter.
func TestRateLimitsApplyAcrossNodes(t *testing.T) {
	t.Parallel()
	// If nodes respond slowly to each other, a few extra messages pass or are counted twice.
	const limit, slack = 100, 20
	tr := startTrialWith(t, binary, harness.TrialOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		return fmt.Appendf(shortDrain("", config), "\nrates:\n  - {name: senders, per: sender, messages: %d/1h}\n", limit)
	}})
	accepted := func() int64 {
		t.Helper()
		r, err := tr.Load(t.Context(), load.Options{Sessions: 6, Count: 2 * limit, Size: 2000})
		if err != nil {
			t.Fatal(err)
		}
		return r.Acknowledged
	}
	if got := accepted(); got < limit-slack || got > limit+slack {
		t.Errorf("%d messages were accepted, want about %d", got, limit)
	}
	config := tr.Cluster.Nodes[1].Config
	var all api.Rates
	decode(t, must(t, "rate", "list", "senders", "--config", config, "--json"), &all)
	if len(all.Counts) != 1 || all.Counts[0].Key != "load@bench.example" || all.Counts[0].Used < limit ||
		all.Counts[0].Unit != "messages" || *all.Counts[0].Limit != limit {
		t.Errorf("rate list = %+v, want one counter for the sender at its limit", all)
	}
	for _, n := range tr.Cluster.Nodes {
		bounded, cancel := context.WithTimeout(t.Context(), waitTimeout)
		if err := n.Stop(bounded); err != nil {
			t.Fatal(err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.WaitReady(bounded); err != nil {
			t.Fatal(err)
		}
		cancel()
	}
	if err := tr.WaitBalanced(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := accepted(); got > slack {
		t.Errorf("%d more messages were accepted after the restarts, want about 0", got)
	}
	if out := must(t, "rate", "show", "LOAD@bench.example", "--config", config); !strings.Contains(out, " of 100 messages in 1h0m0s") {
		t.Errorf("rate show printed %s, want the counter and its limit", out)
	}
	must(t, "rate", "reset", "load@bench.example", "--config", config)
	if _, errs, status := command(t, "rate", "reset", "nobody@bench.example", "--config", config); status != 1 ||
		!strings.Contains(errs, "no rate limit counters exist") {
		t.Errorf("rate reset for an unknown key exited with %d: %s; want 1 and an explanation", status, errs)
	}
	if got := accepted(); got < limit-slack || got > limit+slack {
		t.Errorf("%d messages were accepted after the reset, want about %d", got, limit)
	}
	if v := awaitVerdict(t, tr); !v.OK() {
		t.Errorf("verdict = %+v, want OK", v)
	}
}

// A sender whose mail keeps failing is blocked on every node, whichever node made the deliveries.
func TestFailingSenderIsStopped(t *testing.T) {
	t.Parallel()
	const count = 30
	tr := startTrialWith(t, binary, harness.TrialOptions{
		Nodes: 3, Sink: sink.Mode{Action: sink.Reject, Stage: sink.AtRcpt}, Edit: func(_ string, config []byte) []byte {
			return append(config, "\nrates:\n  - {name: bouncing, per: sender, failures: 30% of 20/1h}\n"...)
		},
	})
	send := func(from string, n int64) load.Report {
		t.Helper()
		r, err := tr.Load(t.Context(), load.Options{Sessions: 3, Count: n, Size: 2000, From: from})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	send("bad@bench.example", count)
	config := tr.Cluster.Nodes[2].Config
	bounded, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := harness.WaitFor(bounded, "failures to be counted", harness.QueryInterval, func() (bool, error) {
		return strings.Contains(must(t, "rate", "show", "bad@bench.example", "--config", config), " failures in 1h0m0s") &&
			send("bad@bench.example", 1).Transient == 1, nil
	}); err != nil {
		t.Fatal(err, must(t, "rate", "list", "--config", config))
	}
	for _, n := range tr.Cluster.Nodes {
		r, err := tr.Load(t.Context(), load.Options{Targets: []string{n.SMTP}, Sessions: 1, Count: 1, From: "bad@bench.example"})
		if err != nil || r.Transient != 1 || !strings.Contains(fmt.Sprint(r.Rejections), "Too many of your recent messages have failed") {
			t.Errorf("load on %s = %+v, %v; want one deferral for too many failures", n.Name, r, err)
		}
	}
	if r := send("good@bench.example", 3); r.Acknowledged != 3 {
		t.Errorf("load from another sender = %+v, want 3 accepted", r)
	}
	must(t, "rate", "reset", "bad@bench.example", "--config", config)
	if r := send("bad@bench.example", 3); r.Acknowledged != 3 {
		t.Errorf("load after the reset = %+v, want 3 accepted", r)
	}
}
