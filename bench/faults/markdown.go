package faults

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// WriteMarkdown writes the run parameters, a table with one row per fault and a total, and one line per failed
// round.
func WriteMarkdown(w io.Writer, reports ...Report) error {
	text := []string{markdownHeading(reports), "",
		"| fault | description | rounds | not ok | acknowledged | lost | 4xx | 5xx | unknown | duplicates | not in doubt | differences | gap, s: median / worst | failover, s: median / p99 / worst | wait, s: median / worst |",
		"| --- | --- | --: | --: | --: | --: | --: | --: | --: | --: | --: | --: | --- | --- | --- |"}
	all := SummaryRow{Fault: "all"}
	for _, r := range Summarize(reports...) {
		text = append(text, fmt.Sprintf("| `%s` | %s | %s | %s | %s | %s |", r.Fault, Description(r.Fault), r.counts(),
			r.Gap.join(r.Gap.Median, r.Gap.Worst), r.Failover.join(r.Failover.Median, r.Failover.P99, r.Failover.Worst),
			r.Wait.join(r.Wait.Median, r.Wait.Worst)))
		all.add(r)
	}
	text = append(text, fmt.Sprintf("| **all** | | %s | | | |", all.counts()))
	if all.FailedRounds > 0 {
		text = append(text, "")
	}
	for _, report := range reports {
		for _, r := range report.Results {
			if !r.OK() && r.SkipReason == "" {
				text = append(text, fmt.Sprintf("- seed %d, `%s`: %s", report.Seed, r.Fault, describeFailure(r)))
			}
		}
	}
	_, err := fmt.Fprintln(w, strings.Join(text, "\n"))
	return err
}

// markdownHeading describes the cluster sizes, seeds, rates and round lengths of the reports.
func markdownHeading(reports []Report) string {
	var nodes, seeds, rates, lengths []string
	for _, r := range reports {
		nodes = append(nodes, strconv.Itoa(r.Nodes))
		seeds = append(seeds, strconv.FormatUint(r.Seed, 10))
		rates = append(rates, fmt.Sprint(r.Rate))
		lengths = append(lengths, fmt.Sprint(r.RoundSeconds))
	}
	once := func(words []string) string {
		var out []string
		for _, word := range words {
			if !slices.Contains(out, word) {
				out = append(out, word)
			}
		}
		return strings.Join(out, ", ")
	}
	return fmt.Sprintf("%s nodes; seeds %s; %s messages per second; rounds of %s s.", once(nodes), once(seeds), once(rates), once(lengths))
}

// add adds the counters of another row.
func (r *SummaryRow) add(o SummaryRow) {
	r.Rounds += o.Rounds
	r.FailedRounds += o.FailedRounds
	r.Acknowledged += o.Acknowledged
	r.Lost += o.Lost
	r.Transient += o.Transient
	r.Permanent += o.Permanent
	r.Unknown += o.Unknown
	r.Duplicates += o.Duplicates
	r.UnexplainedDuplicates += o.UnexplainedDuplicates
	r.Differences += o.Differences
}

// counts returns the row's counters as WriteMarkdown table cells.
func (r SummaryRow) counts() string {
	var cells []string
	for _, n := range []int64{int64(r.Rounds), int64(r.FailedRounds), r.Acknowledged, r.Lost, r.Transient, r.Permanent,
		r.Unknown, r.Duplicates, r.UnexplainedDuplicates, int64(r.Differences)} {
		cells = append(cells, formatThousands(n))
	}
	return strings.Join(cells, " | ")
}

// join formats times separated by slashes, or a dash if t has no samples.
func (t Quantiles) join(times ...float64) string {
	if t.Count == 0 {
		return "–"
	}
	var words []string
	for _, s := range times {
		words = append(words, fmt.Sprintf("%.2f", s))
	}
	return strings.Join(words, " / ")
}

// describeFailure explains on one line why a round failed.
func describeFailure(r Result) string {
	words := slices.Clone(r.Examples)
	for _, more := range []string{r.Note, r.Problem} {
		if more != "" {
			words = append(words, more)
		}
	}
	if len(words) == 0 {
		return fmt.Sprintf("lost %d, 5xx %d, unexpected %d, duplicates not in doubt %d, differences %d",
			r.Lost, r.Permanent, r.Unexpected, r.UnexplainedDuplicates, r.Differences)
	}
	return strings.ReplaceAll(strings.Join(words, "; "), "\n", "; ")
}

// formatThousands formats n with thousands separators.
func formatThousands(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
