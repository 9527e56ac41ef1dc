package report

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"quorumta/bench/availability"
	"quorumta/bench/faults"
	"quorumta/bench/harness"
	"quorumta/bench/measure"
	"quorumta/bench/throughput"
)

const exampleFormat = 7

// exampleRecord describes a run that starts at the given minute and takes two.
func exampleRecord(minute int) harness.Provenance {
	started := time.Date(2020, 1, 2, 3, minute, 0, 0, time.UTC)
	return harness.Provenance{Commit: "0123abcd", Format: exampleFormat, Command: "example", Started: started,
		Finished: started.Add(2 * time.Minute), Machine: measure.Host{CPUs: 2, Model: "Example"}}
}

// exampleFaultRun returns a run in which every fault passes, with times that are proportional to the seed.
func exampleFaultRun(seed int) FaultRun {
	run := FaultRun{Provenance: exampleRecord(seed), Seed: uint64(seed), Nodes: 3, Rate: 20, RoundSeconds: 10}
	for _, name := range faults.Names() {
		run.Results = append(run.Results, faults.Result{Fault: name, GapSeconds: float64(seed) / 10, FailoverSeconds: float64(seed),
			Acknowledged: 1000, MaxWaitSeconds: float64(seed) / 100})
	}
	return run
}

// exampleComparison returns three rounds, in which the cluster is 2, 4 and 6 times as fast as Postfix.
func exampleComparison(cells ...throughput.Workload) Comparison {
	c := Comparison{Provenance: new(exampleRecord(0))}
	for round := 1; round <= 3; round++ {
		for i, cell := range cells {
			c.Results = append(c.Results,
				throughput.Result{
					Subject: clusterSubject, Round: round, Workload: cell, RelayRate: float64(round * cell.Sessions * 20),
					Nodes: []throughput.NodeUsage{{CPU: 1.5 * float64(i+1)}},
				},
				throughput.Result{Subject: postfixSubject, Round: round, Workload: cell, RelayRate: float64(cell.Sessions * 10)})
		}
	}
	return c
}

// exampleAvailability returns a run in which the cluster refuses more than the pair from the sixth event on.
func exampleAvailability() Availability {
	a := Availability{Provenance: exampleRecord(0), OutageSeconds: 15}
	for i, name := range availability.Events() {
		a.Results = append(a.Results, availability.Result{Event: name, Description: name, Load: float64(i),
			Cluster: availability.Tally{Sent: 100, Refused: i, RefusedWithLongTimeout: i / 2, DelaySeconds: 2},
			Postfix: availability.Tally{Sent: 100, Refused: 4, RefusedWithLongTimeout: 1, Lost: 1, DelaySeconds: 3}})
	}
	survive := &a.Results[slices.Index(availability.Events(), availability.SurviveEvent)].Cluster
	survive.SentAfterCommand = 50
	survive.RefusedAfterCommand = 1
	return a
}

// exampleHabits returns a run in which the default Postfix does not finish with the rate limit.
func exampleHabits() Habits {
	return Habits{Provenance: exampleRecord(0), Results: []HabitResult{
		{Habit: "scan", Description: "is slow", Subject: clusterSubject, Messages: 2000, Arrived: 2000, Seconds: 9.9},
		{Habit: "scan", Subject: postfixSubject, Messages: 2000, Arrived: 2000, Seconds: 31.2},
		{Habit: "scan", Subject: TunedPostfixSubject, Messages: 2000, Arrived: 2000, Seconds: 17.3},
		{Habit: rateHabit, Description: "has a limit", Subject: clusterSubject, Messages: 600, Arrived: 600, Seconds: 45.8, LimitSeconds: 42, Refusals: 25},
		{Habit: rateHabit, Subject: postfixSubject, Messages: 600, Arrived: 70, Seconds: 100, Refusals: 530},
		{Habit: rateHabit, Subject: TunedPostfixSubject, Messages: 600, Arrived: 600, Seconds: 75.9},
	}}
}

func TestHabitsNeedEverySubject(t *testing.T) {
	r := exampleReports(t)
	complete := r.habits.Results
	r.habits.Results = complete[1:]
	_, err := r.Render("")
	wantError(t, err, "no result of quorumta-3 for the habit scan")
	r.habits.Results = complete[:3]
	_, err = r.Render("")
	wantError(t, err, "no result of quorumta-3 for the habit rate")
}

func TestAvailabilityShowsUnfavorableRows(t *testing.T) {
	r := exampleReports(t)
	const page = "<!-- measured: availability -->\n<!-- end --><!-- measured: overview --><!-- end --><!-- measured: overview-refusals --><!-- end -->"
	text, err := r.Render(page)
	for _, want := range []string{
		"| power | **120/3** | **150/12** | 0/3 | **3/0** | 9.0/3.0 |\n| pause | **9/3** | **21/12** | 0/3 | 0/0 | 2.0/3.0 |\n",
		"| partition | **15/3** | **33/12** | 0/3 | 0/0 | 2.0/3.0 |\n",
		"| survive | **18/3**; 3 of 150 after the command | **36/12** | 0/3 | 0/0 | 2.0/3.0 |\n\n| With the fallback queue |",
		"| restart | 0/3 | 0/12 |", "| power | **9/3** | **18/12** | 0/3 | 0/0 | 2.0/3.0 |",
		"3 runs of 100 to 100 messages", "0.0 to 12.0",
		"lost 0 of 300 messages and Postfix lost 3.", "refused 168 of 1,500 times, or 57 times with the fallback queue; Postfix refused it 15 times.",
	} {
		if err != nil || !strings.Contains(text, want) {
			t.Errorf("the section lacks %q: %v\n%s", want, err, text)
		}
	}
	r.availability[1].Results = r.availability[1].Results[:7]
	_, err = r.Render(page)
	wantError(t, err, "the event pause has 3 results with the fallback queue and 2 without")
	r.availability = r.availability[3:]
	_, err = r.Render(page)
	wantError(t, err, "both settings equally often")
}

// exampleFiles returns a complete set of reports in their stored form.
func exampleFiles(t *testing.T) fstest.MapFS {
	t.Helper()
	reports := map[string]any{
		"all.json": exampleComparison(standardWorkload(50, plainRelay), standardWorkload(50, withPolicy), standardWorkload(50, allChecks),
			standardWorkload(1, plainRelay), standardWorkload(10, plainRelay), standardWorkload(200, plainRelay), standardWorkload(1000, plainRelay)),
		"disks.json":   exampleComparison(standardWorkload(10, "500 writes/s")),
		"habits.json":  exampleHabits(),
		"history.json": HistorySize{Provenance: exampleRecord(0), Messages: 1000, HistoryBytes: 200_000, IndexBytes: 50_000},
	}
	for seed := 1; seed <= 3; seed++ {
		run := exampleFaultRun(seed)
		reports[fmt.Sprintf("faults-%d.json", seed)] = run
		run.LedShards = 3
		run.Login = seed == 2
		reports[fmt.Sprintf("failover-%d.json", seed)] = run
		reports[fmt.Sprintf("availability-fallback-%d.json", seed)] = exampleAvailability()
		plain := exampleAvailability()
		plain.NoFallback = true
		plain.Results[6].Cluster = availability.Tally{Sent: 100, Refused: 50, RefusedWithLongTimeout: 40, Duplicated: 1, DelaySeconds: float64(10 - seed)}
		reports[fmt.Sprintf("availability-default-%d.json", seed)] = plain
	}
	files := fstest.MapFS{}
	for name, report := range reports {
		text, err := json.Marshal(report)
		if err != nil {
			t.Fatal(err)
		}
		stored, err := CompactJSON(text)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = &fstest.MapFile{Data: stored}
	}
	return files
}

func exampleReports(t *testing.T) *Reports {
	t.Helper()
	r, err := Load(exampleFiles(t))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("error = %v, want one with %q", err, text)
	}
}

func TestFiguresFollowFromReports(t *testing.T) {
	texts := exampleReports(t).texts()
	rounds := 3 * len(faults.Names())
	for _, c := range []struct{ name, want string }{
		{"faults", fmt.Sprintf("In %d rounds, none of the %d,000 acknowledged", rounds, rounds)},
		{"overview-rates", "4.0 times that of one tuned Postfix with a single SMTP session, and 4.0 times with 50 sessions."},
		{"overview", fmt.Sprintf("Under power cuts, hung disks, partitions and other faults, none of the %d,000 acknowledged", rounds)},
		{"overview", "within 3.0 s"},
		{"throughput-headline", "2 Example cores relay 2,000 messages per second (10 KB each, 50 sessions). That is 4.0 times"},
		{"chart", "bar [40, 400, 2000, 8000, 40000]\n    line [10, 100, 500, 2000, 10000]"},
		{"cpu-plain", "0.5 ms"},
		{"cpu-checked", "1.5 ms"},
		{"capacity", "| 5 | 4,400 | 2,200 | 1,450 |"},
		{"throughput", "| 10 KB × 50, all checks | 2,000 | 4.00 (2.00 to 6.00) |"},
		{"disks", "| 10 KB × 10, 500 writes/s | 400 |"},
		{"faults", "on 2020-01-02 at commit `0123abcd` (format version 7), on 2 Example cores. Up to 2 of"},
		{"fault-times", "writes hang. | 0.20 / 0.30 | 2.00 / 3.00 |"},
		{"failover", "| Paused | 3 | 0.02 / 0.03 | 0.02 / 0.02 | 2.00 / 3.00 |"},
		{"one-node", "server stops. | 2.00 / 3.00 | 0 |"},
		{"history", "200 bytes of history and 50 bytes of search index"},
		{"history-bytes", "250 bytes"},
		{"habits", "| is slow | 2,000 | – | 9.9 (0) | 31.2 (0) | 17.3 (0) |\n| has a limit | 600 | 42 | 45.8 (25) | 70 had arrived after 100 (530) | 75.9 (0) |"},
	} {
		if !strings.Contains(texts[c.name], c.want) {
			t.Errorf("%s lacks %q:\n%s", c.name, c.want, texts[c.name])
		}
	}
}

func TestOverviewRoundsFailoverTimeUp(t *testing.T) {
	r := exampleReports(t)
	r.failover[0].Results[0].FailoverSeconds = 3.01
	if text := r.overview(); !strings.Contains(text, "within 3.1 s") {
		t.Errorf("a failover of 3.01 s is not within the stated time:\n%s", text)
	}
}

func TestOverviewCountsDuplicates(t *testing.T) {
	r := exampleReports(t)
	r.faults[0].Results[0].Duplicates = 2
	r.faults[2].Results[1].Duplicates = 3
	if text := r.overview(); !strings.Contains(text, "there were 5 duplicates") {
		t.Errorf("the overview does not count the duplicates of all runs:\n%s", text)
	}
}

func TestOverviewQuotesTheWorstLatency(t *testing.T) {
	r := exampleReports(t)
	// The latencies by subject and number of sessions. The cluster's highest one is lower than Postfix's.
	latencies := map[string]map[int]float64{
		clusterSubject: {1: 5, 200: 80, 1000: 90},
		postfixSubject: {1: 1, 200: 50, 1000: 95},
	}
	for i, result := range r.throughput.Results {
		r.throughput.Results[i].Latency.P50 = latencies[result.Subject][result.Workload.Sessions]
	}
	const want = "takes 80 ms instead of 50 ms."
	if text := r.overviewRates(); !strings.Contains(text, want) {
		t.Errorf("%q lacks %q", text, want)
	}
}

func TestTablesNameExistingFaults(t *testing.T) {
	for _, label := range slices.Concat(selectedFaults, failoverFaults, oneNodeFaults) {
		if !slices.Contains(faults.Names(), label.fault) {
			t.Errorf("there is no fault %q", label.fault)
		}
	}
}

func TestOverviewNamesExistingEvents(t *testing.T) {
	for _, event := range quorumLossEvents {
		if !slices.Contains(availability.Events(), event) {
			t.Errorf("there is no event %q", event)
		}
	}
}

func TestAvailabilityEventsMayBeSpreadOverRuns(t *testing.T) {
	r := exampleReports(t)
	const page = "<!-- measured: availability --><!-- end --><!-- measured: overview --><!-- end --><!-- measured: overview-refusals --><!-- end -->"
	_, want, _ := strings.Cut(r.availability.section(), "Each row")
	first := r.availability[0]
	r.availability[0].Results = first.Results[5:]
	first.Results = first.Results[:5]
	r.availability = append(r.availability, first)
	if got, err := r.Render(page); err != nil || !strings.Contains(got, want) {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
	for i := range r.availability {
		r.availability[i].Results = slices.DeleteFunc(r.availability[i].Results, func(r availability.Result) bool { return r.Event == "reboots" })
	}
	_, err := r.Render(page)
	wantError(t, err, "the event reboots has 0 results")
}

func TestViolationIsPublishedAndBlocksRelease(t *testing.T) {
	for want, violate := range map[string]func(*faults.Result){
		"at least 2 of":            func(r *faults.Result) { r.Lost = 2 },
		"2 5xx replies":            func(r *faults.Result) { r.Permanent = 2 },
		"2 deliveries of rejected": func(r *faults.Result) { r.Unexpected = 2 },
		"2 diverged":               func(r *faults.Result) { r.Differences = 2 },
		"2 duplicates":             func(r *faults.Result) { r.UnexplainedDuplicates = 2 },
		"failed with seed 2":       func(r *faults.Result) { r.Problem = "the queue did not drain" },
	} {
		r := exampleReports(t)
		violate(&r.faults[1].Results[0])
		if text := r.faultsSection(); !strings.Contains(text, want) || strings.Contains(text, "none of") {
			t.Errorf("want %q and no claim of success in:\n%s", want, text)
		}
		if text := r.overview(); strings.Contains(text, "none of") {
			t.Errorf("the overview claims success:\n%s", text)
		}
		wantError(t, r.CheckRelease(exampleFormat), "failed with seed 2")
	}
}

func TestReleaseNeedsCurrentAndCompleteResults(t *testing.T) {
	if err := exampleReports(t).CheckRelease(exampleFormat); err != nil {
		t.Errorf("current and complete results were rejected: %v", err)
	}
	wantError(t, exampleReports(t).CheckRelease(exampleFormat+1), "format version 7, but the newest is 8")
	for _, c := range []struct {
		name, want string
		change     func(*Reports)
	}{
		{"one old fault run", "format version 6", func(r *Reports) { r.faults[2].Provenance.Format-- }},
		{"one old failover run", "format version 6", func(r *Reports) { r.failover[2].Provenance.Format-- }},
		{"loss during failover", "failed with seed 1", func(r *Reports) { r.failover[0].Results[0].Lost = 1 }},
		{"two runs", "only 2 of 3 seeds", func(r *Reports) { r.faults = r.faults[1:] }},
		{"repeated seed", "only 2 of 3 seeds", func(r *Reports) { r.faults[1].Seed = 1 }},
		{"interrupted run", "only 2 of 3 seeds", func(r *Reports) { r.faults[0].Results = r.faults[0].Results[:5] }},
		{"skipped fault", "only 2 of 3 seeds", func(r *Reports) {
			r.faults[0].Results[0] = faults.Result{Fault: faults.Names()[0], SkipReason: "requires root"}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := exampleReports(t)
			c.change(r)
			wantError(t, r.CheckRelease(exampleFormat), c.want)
		})
	}
}

func TestLoadRejectsMissingAndAnonymousReports(t *testing.T) {
	_, err := Load(fstest.MapFS{})
	wantError(t, err, "no report matches faults-*.json")
	files := exampleFiles(t)
	files["faults-4.json"] = &fstest.MapFile{Data: []byte(`{"provenance":{"format":7},"seed":4}`)}
	_, err = Load(files)
	wantError(t, err, "faults-4.json names no commit")
}

func TestRender(t *testing.T) {
	r := exampleReports(t)
	const page = "It takes <!-- measured: cpu-plain -->%s<!-- end -->.\n\n<!-- measured: history-bytes -->\n%s<!-- end -->\n"
	want := fmt.Sprintf(page, "0.5 ms", "\n250 bytes\n\n")
	for _, before := range []string{fmt.Sprintf(page, "", ""), fmt.Sprintf(page, "9 ms", "stale\n"), want} {
		if got, err := r.Render(before); got != want || err != nil {
			t.Errorf("Render(%q) = %q, %v, want %q", before, got, err, want)
		}
	}
	_, err := r.Render("<!-- measured: typo --><!-- end -->")
	wantError(t, err, `"typo"`)
	_, err = r.Render("<!-- measured: chart -->\nProse.\n" + want)
	wantError(t, err, "lacks its <!-- end -->")
	r.throughput.Results = slices.DeleteFunc(r.throughput.Results, func(r throughput.Result) bool { return r.Workload.Sessions == 200 })
	_, err = r.Render(want)
	wantError(t, err, "no comparison with Postfix for 10 KB × 200")
}

func TestCompact(t *testing.T) {
	const full = `{"seed": 18446744073709551615, "results": [{"rate": 1234.56789, "histogram": [1]}, {"note": "1.23456789"}], "medians": [], "summary": []}`
	const want = "{\"seed\":18446744073709551615,\"results\":[\n{\"rate\":1234.6},\n{\"note\":\"1.23456789\"}\n]}\n"
	for _, text := range []string{full, want} {
		if got, err := CompactJSON([]byte(text)); string(got) != want || err != nil {
			t.Errorf("Compact(%q) = %q, %v, want %q", text, got, err, want)
		}
	}
}
