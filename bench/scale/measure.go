package scale

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
)

// searchQueries lists the kinds of search, each with the time limit for its first page.
var searchQueries = []struct {
	name      string
	timeLimit time.Duration
	args      func(k, other SampledMessage) []string
}{
	{"(no search)", 0, func(_, _ SampledMessage) []string { return []string{"queue", "count"} }},
	{"id", 200 * time.Millisecond, func(k, _ SampledMessage) []string { return []string{"search", k.ID} }},
	{"Message-ID", 200 * time.Millisecond, func(k, _ SampledMessage) []string { return []string{"search", k.HeaderID} }},
	{"address", 200 * time.Millisecond, func(k, _ SampledMessage) []string { return []string{"search", k.To[0]} }},
	{"unknown address", 200 * time.Millisecond, func(_, _ SampledMessage) []string { return []string{"search", unusedAddress} }},
	{"address, but not delivered", 200 * time.Millisecond, func(k, _ SampledMessage) []string { return []string{"search", "to:" + k.To[0], "-is:delivered"} }},
	{"subject, on its day", 2 * time.Second, func(k, _ SampledMessage) []string { return []string{"search", searchDate(k), subjectTerm(k.Subject)} }},
	{"common words that never occur together, on one day", 2 * time.Second, func(k, other SampledMessage) []string {
		return []string{"search", searchDate(k), subjectTerm(firstWord(k.Subject) + " " + firstWord(other.Subject))}
	}},
	{"failed", 2 * time.Second, func(_, _ SampledMessage) []string { return []string{"search", "is:failed"} }},
}

// searchDate returns the date of a message in search syntax.
func searchDate(k SampledMessage) string { return k.At.Local().Format(time.DateOnly) }

// subjectTerm returns a search term for a phrase in the subject.
func subjectTerm(words string) string { return `subject:"` + strings.ReplaceAll(words, `"`, "") + `"` }

// firstWord returns the first word of a subject.
func firstWord(subject string) string {
	word, _, _ := strings.Cut(subject, " ")
	return word
}

// withOtherSubject returns a message whose subject starts with a different word than k's, or k if there is
// none.
func withOtherSubject(k SampledMessage, samples []SampledMessage) SampledMessage {
	for _, other := range samples {
		if firstWord(other.Subject) != firstWord(k.Subject) {
			return other
		}
	}
	return k
}

// errSearchTooSlow means that a search exceeded its time limit.
var errSearchTooSlow = errors.New("a search exceeded its time limit")

// MeasureSearches runs each kind of search for each sampled message, on the nodes in turn, and prints the command's
// duration. It fails if a median exceeds its limit.
func MeasureSearches(ctx context.Context, nodes []*harness.Node, samples []SampledMessage, to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "search\tfound\tmedian ms\tworst ms\tlimit\t")
	tooSlow := false
	for _, search := range searchQueries {
		var latencies []time.Duration
		var matchCounts []int
		for n, sample := range samples {
			var result searchResult
			start := time.Now()
			err := nodes[n%len(nodes)].Query(ctx, &result, search.args(sample, withOtherSubject(sample, samples))...)
			latencies = append(latencies, time.Since(start))
			if err != nil {
				return err
			}
			if len(result.Missing) > 0 {
				return fmt.Errorf("%s: missing: %v", search.name, result.Missing)
			}
			matchCounts = append(matchCounts, len(result.Messages))
		}
		slices.Sort(latencies)
		slices.Sort(matchCounts)
		median := latencies[len(latencies)/2]
		tooSlow = tooSlow || (search.timeLimit > 0 && median > search.timeLimit)
		ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
		fmt.Fprintf(w, "%s\t%d\t%.0f\t%.0f\t%.0f\t\n",
			search.name, matchCounts[len(matchCounts)/2], ms(median), ms(latencies[len(latencies)-1]), ms(search.timeLimit))
	}
	if err := w.Flush(); err != nil || !tooSlow {
		return err
	}
	return errSearchTooSlow
}
