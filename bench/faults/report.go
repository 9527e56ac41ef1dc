package faults

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// Result is the outcome of one round.
type Result struct {
	Fault string `json:"fault"`
	// SkipReason is the reason why the fault could not run. The other fields are then empty.
	SkipReason string `json:"skipped,omitempty"`
	// Victim names the affected nodes.
	Victim string `json:"victim,omitempty"`
	// Note gives details, such as relevant random choices.
	Note string `json:"note,omitempty"`
	// Outcome counts the messages by outcome.
	Outcome
	// Differences counts replicas whose state differs from the others.
	Differences int `json:"differences"`
	// GapSeconds is the longest time without a 250. FailoverSeconds is the time from the fault until another node first
	// delivered mail from a victim's shard, or negative if none did. Both are in seconds.
	GapSeconds      float64 `json:"gap_s"`
	FailoverSeconds float64 `json:"takeover_s"`
	// Restarted lists the nodes that had exited and were restarted.
	Restarted []string `json:"restarted,omitempty"`
	// Problem explains why the cluster did not recover or could not be queried.
	Problem string `json:"problem,omitempty"`
	// Refusals counts 4xx replies by node, stage and reply.
	Refusals map[string]int `json:"refusals,omitempty"`
	// Alerts names the alerts that fired during the round.
	Alerts []string `json:"alarms,omitempty"`
	// Unmet lists the violated expectations of the month scenario or of a mixed cluster.
	Unmet []string `json:"unmet,omitempty"`
	// Examples names some of the affected messages.
	Examples        []string `json:"examples,omitempty"`
	DurationSeconds float64  `json:"took_s"`
}

// Outcome counts messages, duplicates and in-doubt recipients. Each message has one recipient, which may be an alias.
type Outcome struct {
	Acknowledged int64 `json:"acknowledged"`
	Lost         int64 `json:"lost"`
	// Transient counts messages that every node deferred, Permanent those that a node rejected, and Unknown
	// those without a final reply.
	Transient int64 `json:"refused_4xx"`
	Permanent int64 `json:"refused_5xx"`
	Unknown   int64 `json:"unknown"`
	// NodeSwitches counts how often a client moved on to the next node.
	NodeSwitches int64 `json:"turned_away"`
	// Unexpected counts messages that were delivered despite being refused.
	Unexpected            int64 `json:"unexpected"`
	Duplicates            int64 `json:"second_copies"`
	UnexplainedDuplicates int64 `json:"second_copies_outside_doubt"`
	InDoubt               int64 `json:"in_doubt"`
	// MaxWaitSeconds is the longest time that a client of a surviving node spent on one message during the fault, in
	// seconds. It is 0 or negative if no leader failed.
	MaxWaitSeconds float64 `json:"wait_s"`
}

// OK reports whether the cluster recovered and met all guarantees and expectations.
func (r Result) OK() bool {
	return r.Problem == "" && len(r.Unmet) == 0 && r.Lost == 0 && r.Permanent == 0 && r.Unexpected == 0 && r.UnexplainedDuplicates == 0 && r.Differences == 0
}

// addLoadReports adds the reports of both kinds of client. The gap comes from the short-timeout clients, since
// the others block on a failed node.
func (r *Result) addLoadReports(impatient, patient load.Report) {
	r.GapSeconds = impatient.LongestGap.Seconds
	for _, l := range []load.Report{impatient, patient} {
		r.Acknowledged += l.Acknowledged
		r.Transient += l.Transient
		r.Permanent += l.Permanent
		r.Unknown += l.Unknown
		for _, t := range l.Targets {
			r.NodeSwitches += t.Refused + t.Broken
		}
		for _, rejection := range l.Rejections {
			if rejection.Code/100 == 4 {
				r.countRejection(rejection)
			}
			if rejection.Code/100 == 5 && len(r.Examples) < 3 {
				r.Examples = append(r.Examples, fmt.Sprintf("%s: %d %s", rejection.Stage, rejection.Code, rejection.Text))
			}
		}
	}
}

// countRejection counts a 4xx reply by node, stage and text.
func (r *Result) countRejection(rejection load.Rejection) {
	if r.Refusals == nil {
		r.Refusals = map[string]int{}
	}
	r.Refusals[fmt.Sprintf("%s %s: %d %s", rejection.Target, rejection.Stage, rejection.Code, rejection.Text)]++
}

// addVerdict copies the verdict's counts and examples into r.
func (r *Result) addVerdict(v harness.Verdict) {
	r.Lost = v.Lost
	r.Unexpected = v.Unexpected
	r.Duplicates = v.Duplicates
	r.UnexplainedDuplicates = v.UnexplainedDuplicates
	r.Examples = append(r.Examples, v.Examples...)
}

// progressLine formats the result as one line of progress output.
func (r Result) progressLine() string {
	if r.SkipReason != "" {
		return fmt.Sprintf("%s: skipped: %s", r.Fault, r.SkipReason)
	}
	label := "ok"
	if !r.OK() {
		label = "NOT OK"
	}
	var text strings.Builder
	text.WriteString(fmt.Sprintf("%s: %s: acknowledged %d, lost %d, duplicates %d (%d not in doubt), 4xx %d, 5xx %d, gap %.2f s, wait %s, failover %s, %.0f s",
		r.Fault, label, r.Acknowledged, r.Lost, r.Duplicates, r.UnexplainedDuplicates, r.Transient, r.Permanent,
		r.GapSeconds, formatSeconds(r.MaxWaitSeconds), formatSeconds(r.FailoverSeconds), r.DurationSeconds))
	for _, more := range []string{r.Note, strings.Join(r.Alerts, " "), r.Problem, strings.Join(r.Unmet, "; ")} {
		if more != "" {
			text.WriteString(": " + more)
		}
	}
	return text.String()
}

// Report holds the results of all rounds, in order.
type Report struct {
	Seed         uint64   `json:"seed"`
	Nodes        int      `json:"nodes"`
	Mixed        bool     `json:"mixed,omitempty"`
	Rate         float64  `json:"rate"`
	RoundSeconds float64  `json:"for_s"`
	Results      []Result `json:"results"`
}

// OK reports whether every round passed.
func (r Report) OK() bool {
	return !slices.ContainsFunc(r.Results, func(f Result) bool { return !f.OK() })
}

// Print writes a table sorted by fault name, followed by the failures.
func (r Report) Print(w io.Writer) error {
	sorted := slices.Clone(r.Results)
	slices.SortStableFunc(sorted, func(a, b Result) int { return cmp.Compare(a.Fault, b.Fault) })
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "FAULT\tVICTIM\tACKNOWLEDGED\tLOST\t4XX\t5XX\tUNKNOWN\tDUPLICATES\tNOT IN DOUBT\tIN DOUBT\tDIFFERENCES\tGAP\tFAILOVER\tWAIT")
	for _, f := range sorted {
		if f.SkipReason != "" {
			fmt.Fprintf(t, "%s\tskipped: %s\n", f.Fault, strings.ReplaceAll(f.SkipReason, "\n", "; "))
			continue
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%.2f s\t%s\t%s\n", f.Fault, f.Victim, f.Acknowledged, f.Lost,
			f.Transient, f.Permanent, f.Unknown, f.Duplicates, f.UnexplainedDuplicates, f.InDoubt,
			f.Differences, f.GapSeconds, formatSeconds(f.FailoverSeconds), formatSeconds(f.MaxWaitSeconds))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, f := range sorted {
		if f.OK() {
			continue
		}
		fmt.Fprintf(w, "%s: NOT OK %s\n", f.Fault, f.Problem)
		for _, e := range slices.Concat(f.Unmet, f.Examples) {
			fmt.Fprintln(w, "  ", e)
		}
	}
	_, err := fmt.Fprintf(w, "%d nodes, seed %d\n", r.Nodes, r.Seed)
	return err
}

// formatSeconds formats a time in seconds, or a dash if it is negative.
func formatSeconds(s float64) string {
	if s < 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f s", s)
}
