package migrate

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

// BuiltInParser is the value of Result.Parser if the old program did not parse its own files.
const BuiltInParser = "the built-in parser"

// CheckResult is the result of running "quorumta check" on the generated configuration.
type CheckResult struct {
	Passed bool
	// Output holds the errors and warnings, one per line.
	Output []string
}

// isDecision reports whether l needs a decision.
func isDecision(l ReportEntry) bool { return l.Outcome.IsDecision() }

// isMinor reports whether l is about a setting that was not fully converted, but does not affect mail.
func isMinor(l ReportEntry) bool { return l.Outcome != Converted && !isDecision(l) && !l.IsGeneral }

// headerEntries returns the entries that precede the report: the verdict, the parser and the result of the check.
// The verdict has the most urgent outcome in the report.
func (r *Result) headerEntries(check CheckResult) Report {
	lines := r.Report.Sorted()
	decisions := len(lines.matching(isDecision))
	minor := len(lines.matching(isMinor))
	verdict := ReportEntry{Option: "Verdict", Outcome: Converted, Reason: "ready; every setting was converted, and only the differences in every import remain"}
	checked := ReportEntry{Option: "Check", Outcome: Converted, Reason: "passed"}
	switch {
	case decisions > 0:
		verdict.Outcome = lines[0].Outcome
		verdict.Reason = fmt.Sprintf("not ready; decisions to make before you switch: %d", decisions)
	case minor > 0:
		verdict.Outcome = Partial
		verdict.Reason = fmt.Sprintf("ready, with differences to review: %d", minor)
	}
	if !check.Passed {
		verdict.Outcome = Stricter
		verdict.Reason = fmt.Sprintf("not ready; fix the errors of quorumta check. Other decisions to make before you switch: %d", decisions)
		checked.Outcome = Stricter
		checked.Reason = "failed"
	}
	checked.Reason = strings.Join(append([]string{checked.Reason}, check.Output...), "\n")
	return Report{verdict, {Option: "Parser", Outcome: Converted, Reason: cmp.Or(r.Parser, BuiltInParser)}, checked}
}

// FullReport returns the verdict, the parser and the result of the check as entries without a file, followed
// by the sorted report.
func (r *Result) FullReport(check CheckResult) Report {
	return append(r.headerEntries(check), r.Report.Sorted()...)
}

// PrintReport writes the full report as text, with the decisions first.
func (r *Result) PrintReport(w io.Writer, check CheckResult) error {
	var b strings.Builder
	for _, l := range r.headerEntries(check) {
		lines := strings.Split(l.Reason, "\n")
		for i := range lines {
			lines[i] = mail.Printable(shortenMiddle(lines[i], maxOptionBytes+maxReasonBytes))
		}
		fmt.Fprintf(&b, "%s: %s\n", l.Option, strings.Join(lines, "\n  "))
	}
	lines := r.Report.Sorted()
	for _, section := range []struct {
		title string
		has   func(ReportEntry) bool
	}{
		{"Decisions", isDecision}, {"Converted", func(l ReportEntry) bool { return l.Outcome == Converted }},
		{"Other differences", isMinor}, {"Differences in every import", func(l ReportEntry) bool { return l.IsGeneral }},
	} {
		title := "\n" + section.title + ":\n"
		for _, l := range lines.matching(section.has) {
			b.WriteString(title + l.String() + "\n")
			title = ""
		}
	}
	_, err := io.WriteString(w, b.String()+"\n"+lines.summary()+"\n")
	return err
}

// tableWarning matches a message of check about a line of a file, and captures the file, line and message.
var tableWarning = lazyregexp.New(`^([^:]+):(\d+)(?::\d+)?: (.*)$`)

// ReportTableWarnings adds the warnings of check about table entries to the report. Those in unusable are reported as
// changes that the administrator must decide on. name is the file name that the warnings use for the configuration
// itself, whose other warnings are skipped.
func (r *Result) ReportTableWarnings(check CheckResult, unusable []string, name string) {
	isUnusable := map[string]bool{}
	for _, text := range unusable {
		isUnusable[text] = true
	}
	for _, text := range slices.Concat(unusable, check.Output) {
		// The groups are the file, the line and the message.
		m := tableWarning.FindStringSubmatch(text)
		if m == nil || (m[1] == name && !isUnusable[text]) {
			continue
		}
		l := ReportEntry{File: m[1], Option: "entry of " + filepath.Base(m[1]), Outcome: Partial, Reason: m[3]}
		l.Line, _ = strconv.Atoi(m[2])
		if isUnusable[text] {
			l.Outcome = Rerouted
			l.Reason = l.Reason + "; mail that the entry matched may be accepted, rejected or routed differently"
		}
		r.AddEntry(l)
	}
}
