package node

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/node/rollout"
	"quorumta/toolchain/simulation"
)

// exampleVerdicts runs the examples of f offline, and returns their verdicts in the same order. f must not be handling mail.
func exampleVerdicts(ctx context.Context, f *config.File) []simulation.Verdict {
	if len(f.Examples) == 0 || f.Cluster.Witness {
		return nil
	}
	offline, err := simulation.OpenOffline(f)
	if err != nil {
		return slices.Repeat([]simulation.Verdict{{Unknowns: []string{"cannot load the rules: " + err.Error()}}}, len(f.Examples))
	}
	defer offline.Close()
	verdicts := make([]simulation.Verdict, len(f.Examples))
	for i := range f.Examples {
		verdicts[i] = offline.RunExample(ctx, &f.Examples[i])
	}
	return verdicts
}

// ExampleCounts counts examples by their result.
type ExampleCounts struct{ Passed, Failed, Unknown int }

// checkExamples runs the examples of f, and returns a finding for each expectation that is not known to be met.
func checkExamples(ctx context.Context, f *config.File) (counts ExampleCounts, found []strict.Finding) {
	for i, v := range exampleVerdicts(ctx, f) {
		for _, line := range slices.Concat(describeExample(f, i, "fails", v.Failures), describeExample(f, i, "is unknown", v.Unknowns)) {
			found = append(found, f.FindingAt("examples["+strconv.Itoa(i)+"]", line))
		}
		switch {
		case len(v.Failures) > 0:
			counts.Failed++
		case len(v.Unknowns) > 0:
			counts.Unknown++
		default:
			counts.Passed++
		}
	}
	return counts, found
}

// describeExample returns a line for each of the details about the result of example i.
func describeExample(f *config.File, i int, result string, details []string) (lines []string) {
	for _, detail := range details {
		lines = append(lines, fmt.Sprintf("example %q %s: %s", f.Examples[i].Name, result, config.WithOriginalPaths(detail, f.Path())))
	}
	return lines
}

// describeExamples returns the failures and the unknown results of the examples of f. f must not be handling mail.
func describeExamples(ctx context.Context, f *config.File) (failures, unknowns []string) {
	for i, v := range exampleVerdicts(ctx, f) {
		failures = append(failures, describeExample(f, i, "fails", v.Failures)...)
		unknowns = append(unknowns, describeExample(f, i, "is unknown", v.Unknowns)...)
	}
	return failures, unknowns
}

// failedExamples implements reload.Options.Examples.
func failedExamples(f *config.File) []string {
	failures, _ := describeExamples(context.Background(), f)
	return failures
}

// brokenExamples returns the failures of the examples of next that the running configuration does not have too. It writes the
// other results that are not a pass to w.
func (n *pushChecker) brokenExamples(ctx context.Context, next *config.File, w io.Writer) (broken []rollout.Defect) {
	failures, unknowns := describeExamples(ctx, next)
	for _, line := range unknowns {
		fmt.Fprintln(w, line)
	}
	if len(failures) == 0 {
		return nil
	}
	old := map[string]bool{}
	if running := n.validator.LoadRunning(); running != nil {
		before, _ := describeExamples(ctx, running)
		for _, line := range before {
			old[line] = true
		}
	}
	for _, line := range failures {
		if old[line] {
			fmt.Fprintln(w, line+" (this failure is not new, and does not block the change)")
		} else {
			broken = append(broken, rollout.Defect{Key: line, Text: line})
		}
	}
	return broken
}
