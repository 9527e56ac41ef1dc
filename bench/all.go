package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/throughput"
)

const (
	// currentSubject and olderSubject are the subject names of the clusters that run --binary and --older.
	currentSubject = "quorumta-3"
	olderSubject   = "older"
	// equalShare is the rate offered in the equal-load workload, as a fraction of Postfix's maximum.
	equalShare = 0.7
	// deferredPercent is the share of the mail that the next hop defers in the workload with an imperfect hop.
	deferredPercent = 2
)

// fullLoad returns the reference workload, in which a single node is measured too.
func fullLoad() throughput.Workload {
	return throughput.Workload{Size: 10_000, Sessions: 50, PerConnection: 100}
}

// otherWorkloads returns the workloads with other message sizes and numbers of sessions.
func otherWorkloads() (workloads []throughput.Workload) {
	for _, sessions := range []int{1, 10, 200, 1000} {
		for _, perConnection := range []int{1, 100} {
			workloads = append(workloads, throughput.Workload{Size: 10_000, Sessions: sessions, PerConnection: perConnection})
		}
	}
	workloads = append(workloads, throughput.Workload{Size: 10_000, Sessions: 3, PerConnection: 100})
	for _, size := range []int{1000, 100_000, 1_000_000} {
		workloads = append(workloads, throughput.Workload{Size: size, Sessions: 50, PerConnection: 100})
	}
	return workloads
}

// runAll measures every workload once per round and prints how a three-node cluster compares.
func (c *peersCmd) runAll(ctx context.Context, installRoot string) error {
	earlier, err := readEarlierResults(c.EarlierReport)
	if err != nil {
		return err
	}
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	setup, err := throughput.NewCheckedSetup(dir, nameserver)
	if err != nil {
		return err
	}
	defer setup.Close()
	plans, err := c.allPlans(ctx, installRoot, setup)
	if err != nil {
		return err
	}
	comparison := throughput.Comparison{Bases: []string{"postfix", "chasquid", "floor"}, Earlier: earlier}
	return errors.Join(c.runComparison(ctx, comparison, plans), setup.CheckArrivals())
}

// runComparison runs the plans and prints how the three-node cluster compares with the bases and --older.
func (c *peersCmd) runComparison(ctx context.Context, comparison throughput.Comparison, plans []throughput.Plan) error {
	comparison.Subject = currentSubject
	if c.OldBinary != "" {
		comparison.Older = olderSubject
	}
	return c.compareWithTable(ctx, func(r throughput.Report) error {
		err := throughput.PrintMedians(os.Stdout, r.Medians, "postfix", "floor")
		fmt.Println()
		return errors.Join(err, comparison.Print(os.Stdout, r.Results), checkAllMeasured(plans, r.Results))
	}, plans...)
}

// checkAllMeasured returns an error if the three-node cluster lacks a round of any workload, because the table
// would not reveal the gap.
func checkAllMeasured(plans []throughput.Plan, results []throughput.Result) error {
	var errs []error
	for _, p := range plans {
		for _, c := range p.Workloads {
			got := len(throughput.Speeds(results, c, currentSubject, "postfix"))
			want := max(1, p.Rounds)
			if got < want {
				errs = append(errs, fmt.Errorf("%s: only %d of %d rounds were measured against Postfix; see above for the servers that were skipped", c, got, want))
			}
		}
	}
	return errors.Join(errs...)
}

// readEarlierResults reads the JSON report of an earlier run. An empty path yields no results.
func readEarlierResults(path string) ([]throughput.Result, error) {
	if path == "" {
		return nil, nil
	}
	var r throughput.Report
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err == nil && !slices.ContainsFunc(r.Results, func(r throughput.Result) bool { return r.Subject == currentSubject }) {
		err = errors.New("the file has no result for three nodes")
	}
	if err != nil {
		return nil, fmt.Errorf("--kept %s is not a report written by bench peers --out: %w", path, err)
	}
	return r.Results, nil
}

// allPlans installs the other MTAs and returns the plans for all workloads.
func (c *peersCmd) allPlans(ctx context.Context, installRoot string, setup *throughput.CheckedSetup) ([]throughput.Plan, error) {
	others := c.install(ctx, installRoot)
	if !slices.ContainsFunc(others, func(k harness.SubjectKind) bool { return k.Name == "postfix" }) {
		return nil, errors.New("--all compares with Postfix, but Postfix was skipped")
	}
	plain := append(c.builds(nil), throughput.BaselineKind(false))
	selectKinds := func(names ...string) []harness.SubjectKind {
		return append(slices.Clone(plain),
			slices.DeleteFunc(slices.Clone(others), func(k harness.SubjectKind) bool { return !slices.Contains(names, k.Name) })...)
	}
	full := c.shortPlan(selectKinds(throughput.PeerNames()...), "")
	full.Kinds = append(full.Kinds, harness.QuorumtaKind("quorumta-1", c.options(1)))
	rest := c.shortPlan(selectKinds(throughput.PeerNames()...), "")
	rest.Workloads = otherWorkloads()
	equal := c.shortPlan(selectKinds("postfix"), "equal load")
	equal.Share = equalShare
	equal.Reference = "postfix"
	deferring := c.shortPlan(selectKinds("postfix"), "")
	deferring.Workloads[0].DeferredPercent = deferredPercent
	logins, err := c.loginPlan(ctx, installRoot, setup.SubmissionSetup)
	if err != nil {
		return nil, err
	}
	allFeatures := c.shortPlan(c.builds(setup.Configure), "everything on")
	allFeatures.WarmUp *= 3 // each Postfix session first starts a Python policy service
	if err := applySetup(&allFeatures, setup); err != nil {
		return nil, err
	}
	postfix, err := throughput.InstallChecked(ctx, installRoot, setup)
	allFeatures.Kinds = append(allFeatures.Kinds, postfix)
	return []throughput.Plan{full, deferring, rest, equal, logins, allFeatures}, err
}

// loginPlan returns the plan for the "bench submit" workload.
func (c *peersCmd) loginPlan(ctx context.Context, installRoot string, setup *throughput.SubmissionSetup) (throughput.Plan, error) {
	postfix, err := throughput.InstallSubmission(ctx, installRoot, setup)
	p := c.shortPlan(append(c.builds(setup.Configure), postfix), "rules and logins")
	p.Dial = setup.Dial
	return p, err
}

// shortPlan returns a plan for the full-load workload, labeled with variant. Its durations are short enough for all plans
// to finish within an hour.
func (c *peersCmd) shortPlan(kinds []harness.SubjectKind, variant string) throughput.Plan {
	p := c.plan()
	workload := fullLoad()
	workload.Variant = variant
	p.Kinds = kinds
	p.Workloads = []throughput.Workload{workload}
	p.WarmUp = 2 * time.Second
	p.Duration = 4 * time.Second
	p.Drain = 15 * time.Second
	return p
}

// builds returns the clusters for --binary and --older. If editConfig is not nil, it edits their configurations. The
// second is omitted if --older is not given.
func (c *peersCmd) builds(editConfig func([]byte) []byte) []harness.SubjectKind {
	o := c.options(3)
	if editConfig != nil {
		o = c.optionsFor(3, editConfig)
	}
	kinds := []harness.SubjectKind{harness.QuorumtaKind(currentSubject, o)}
	o.Binary = c.OldBinary
	if o.Binary != "" {
		kinds = append(kinds, harness.QuorumtaKind(olderSubject, o))
	}
	return kinds
}
