package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/report"
	"quorumta/bench/throughput"
	"quorumta/internal/testenv"
)

// TestMain lets the baseline relay run its nodes from the test binary.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == throughput.BaselineCommandName {
		main()
		return
	}
	os.Exit(m.Run())
}

// smallest returns flags for one small, short workload.
func smallest(out string) gridFlags {
	return gridFlags{
		Sizes: []int{1000}, Sessions: []int{3}, PerConnection: []int{10}, Duration: time.Second, DrainTimeout: 20 * time.Second, Rounds: 1, Out: out,
	}
}

// readReport reads a comparison's JSON report and checks that its plots exist.
func readReport(t *testing.T, out string) throughput.Report {
	t.Helper()
	var r throughput.Report
	text, err := os.ReadFile(out + ".json")
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"rate", "p99", "cpu", "latency"} {
		if _, err := os.Stat(out + "-" + name + ".svg"); err != nil {
			t.Error(err)
		}
	}
	return r
}

// The baseline relay delivers every message once and reports its cost.
func TestBaselineRelayDeliversAndReportsCost(t *testing.T) {
	out := filepath.Join(t.TempDir(), "floor")
	flags := smallest(out)
	p := flags.plan()
	p.Kinds = []harness.SubjectKind{throughput.BaselineKind(false)}
	if err := flags.compare(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	r := readReport(t, out)
	if len(r.Results) != 1 || len(r.Medians) != 1 {
		t.Fatalf("got %d results and %d medians, want 1 of each", len(r.Results), len(r.Medians))
	}
	got := r.Results[0]
	if got.Accepted == 0 || !got.IsComplete() || got.RelayRate <= 0 || got.CPU() <= 0 || len(got.Nodes) != 3 || len(got.Histogram) == 0 {
		t.Errorf("result = %+v, want complete delivery with rates, CPU time, a histogram and 3 parts", got)
	}
}

// With Plan.FollowUpShare, a workload is repeated at a fraction of the relay rate and reported separately.
func TestCellIsRepeatedAtReducedRate(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	p := smallest("").plan()
	p.Dir, p.Kinds, p.FollowUpShare, p.Reference = t.TempDir(), []harness.SubjectKind{throughput.BaselineKind(false)}, 0.1, "floor"
	all, err := throughput.Compare(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	medians := throughput.Medians(all)
	if len(medians) != 2 || medians[0].Workload.Rate != 0 || medians[1].Workload.Rate != 0.1*all[0].RelayRate || medians[1].Accepted >= medians[0].Accepted {
		t.Errorf("medians = %+v, want a full-speed cell and a smaller one at a tenth of its relay rate", medians)
	}
}

// Runs the smallest case of each subcommand on a one-node cluster.
func TestCommandsOnOneNode(t *testing.T) {
	binary := testenv.Binary(t)
	out := filepath.Join(t.TempDir(), "docs", "out")
	one := clusterFlags{Binary: binary, Nodes: []int{1}, Config: []string{"cluster.shards: 2"}}
	t.Run("relay", func(t *testing.T) {
		if err := (&relayCmd{clusterFlags: one, gridFlags: smallest(out), Encryption: true}).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, r := range readReport(t, out).Results { // Run fails unless there is one with encryption and one without
			if r.Accepted == 0 || !r.IsComplete() {
				t.Errorf("relay result = %+v, want accepted mail delivered exactly once", r)
			}
		}
	})
	t.Run("held", func(t *testing.T) { // as in bench peers --held
		flags := smallest(out)
		p := flags.plan()
		p.Kinds, p.HopRefuses = one.kinds(), true
		if err := flags.compare(t.Context(), p); err != nil {
			t.Fatal(err)
		}
		if r := readReport(t, out).Results[0]; r.Accepted == 0 || r.Delivered != 0 || r.AcceptRate <= 0 {
			t.Errorf("held result = %+v, want accepted mail and no deliveries", r)
		}
	})
	t.Run("deferred", func(t *testing.T) {
		flags := smallest(out)
		flags.Deferred = 10
		p := flags.plan()
		p.Kinds, p.Workloads = one.kinds(), p.Workloads[1:]
		if err := flags.compare(t.Context(), p); err != nil {
			t.Fatal(err)
		}
		if r := readReport(t, out).Results[0]; r.Workload.DeferredPercent != 10 || r.RelayRate <= 0 || r.Copies != 0 {
			t.Errorf("result with deferrals = %+v, want relayed mail without duplicates", r)
		}
	})
	t.Run("submit", func(t *testing.T) {
		if err := (&submitCmd{clusterFlags: one, gridFlags: smallest(out), NoPostfix: true}).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if r := readReport(t, out).Results[0]; r.Accepted == 0 || !r.IsComplete() {
			t.Errorf("submit result = %+v, want accepted mail delivered exactly once", r)
		}
	})
	t.Run("checked", func(t *testing.T) { // Run fails if a message was not checked
		if err := (&fullPolicyCmd{clusterFlags: one, gridFlags: smallest(out), NoPostfix: true}).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if r := readReport(t, out).Results[0]; r.Accepted == 0 || !r.IsComplete() {
			t.Errorf("checked result = %+v, want accepted mail delivered exactly once", r)
		}
	})
	t.Run("history-size", func(t *testing.T) {
		c := historySizeCmd{Binary: binary, Messages: 20_000, Out: out}
		if err := c.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(out + ".json")
		if err != nil {
			t.Fatal(err)
		}
		var r report.HistorySize
		if err := json.Unmarshal(text, &r); err != nil {
			t.Fatal(err)
		}
		// The digest alone takes 32 bytes, and the manual promises at most 1 KB.
		if size := (r.HistoryBytes + r.IndexBytes) / int64(c.Messages); size < 32 || size > 1000 || r.Provenance.Format == 0 {
			t.Errorf("report = %+v, want a format version and 32 to 1,000 bytes per message", r)
		}
	})
	t.Run("depth", func(t *testing.T) {
		c := depthCmd{Binary: binary, Nodes: 1, Levels: []int64{50}, Size: 1000, FillSessions: 5, NewSize: 1000, Sessions: 2, Duration: time.Second}
		if err := c.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}
