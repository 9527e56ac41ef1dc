package lookup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/bench/proc"
)

// queries lists the kinds of search, each with the time limit for its first page.
var queries = []struct {
	name      string
	timeLimit time.Duration
	args      func(k, other Known) []string
}{
	{"(no search)", 0, func(_, _ Known) []string { return []string{"queue", "count"} }},
	{"id", 200 * time.Millisecond, func(k, _ Known) []string { return []string{"search", k.ID} }},
	{"Message-ID", 200 * time.Millisecond, func(k, _ Known) []string { return []string{"search", k.HeaderID} }},
	{"address", 200 * time.Millisecond, func(k, _ Known) []string { return []string{"search", k.To[0]} }},
	{"unknown address", 200 * time.Millisecond, func(_, _ Known) []string { return []string{"search", unusedAddress} }},
	{"address, but not delivered", 200 * time.Millisecond, func(k, _ Known) []string { return []string{"search", "to:" + k.To[0], "-is:delivered"} }},
	{"subject, on its day", 2 * time.Second, func(k, _ Known) []string { return []string{"search", day(k), subjectTerm(k.Subject)} }},
	{"common words that never occur together, on one day", 2 * time.Second, func(k, other Known) []string {
		return []string{"search", day(k), subjectTerm(firstWord(k.Subject) + " " + firstWord(other.Subject))}
	}},
	{"failed", 2 * time.Second, func(_, _ Known) []string { return []string{"search", "is:failed"} }},
}

// day returns the date of a message in search syntax.
func day(k Known) string { return k.At.Local().Format(time.DateOnly) }

// subjectTerm returns a search term for a phrase in the subject.
func subjectTerm(words string) string { return `subject:"` + strings.ReplaceAll(words, `"`, "") + `"` }

// firstWord returns the first word of a subject.
func firstWord(subject string) string {
	word, _, _ := strings.Cut(subject, " ")
	return word
}

// withOtherSubject returns a message whose subject starts with a different word than k's, or k if there is
// none.
func withOtherSubject(k Known, known []Known) Known {
	for _, other := range known {
		if firstWord(other.Subject) != firstWord(k.Subject) {
			return other
		}
	}
	return k
}

// errLate means that a search exceeded its time limit.
var errLate = errors.New("a search exceeded its time limit")

// Measure runs each kind of search for each known message, on the nodes in turn, and prints the command's
// duration. It fails if a median exceeds its limit.
func Measure(ctx context.Context, nodes []*proc.Node, known []Known, to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "search\tfound\tmedian ms\tworst ms\tlimit\t")
	late := false
	for _, sort := range queries {
		var latencies []time.Duration
		var rows []int
		for n, k := range known {
			var f searchResult
			start := time.Now()
			err := nodes[n%len(nodes)].Query(ctx, &f, sort.args(k, withOtherSubject(k, known))...)
			latencies = append(latencies, time.Since(start))
			if err != nil {
				return err
			}
			if len(f.Missing) > 0 {
				return fmt.Errorf("%s: missing: %v", sort.name, f.Missing)
			}
			rows = append(rows, len(f.Messages))
		}
		slices.Sort(latencies)
		slices.Sort(rows)
		median := latencies[len(latencies)/2]
		late = late || sort.timeLimit > 0 && median > sort.timeLimit
		ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
		fmt.Fprintf(w, "%s\t%d\t%.0f\t%.0f\t%.0f\t\n", sort.name, rows[len(rows)/2], ms(median), ms(latencies[len(latencies)-1]), ms(sort.timeLimit))
	}
	if err := w.Flush(); err != nil || !late {
		return err
	}
	return errLate
}
