package migrate

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail"
)

// BuiltInParser is the value of Result.Parser if the old program did not parse its own files.
const BuiltInParser = "the built-in parser"

// Check is the result of running "quorumta check" on the generated configuration.
type Check struct {
	Passed bool
	// Output holds the errors and warnings, one per line.
	Output []string
}

// opening returns the entries that precede the report: the verdict, the parser and the result of the check.
// The verdict has the most urgent outcome in the report.
func (r *Result) opening(check Check) Report {
	lines := r.Report.Sorted()
	decisions := lines.Count(Elsewhere) + lines.Count(Open) + lines.Count(Stricter)
	verdict := Line{What: "Verdict", Fate: Taken, Why: "ready; every setting was converted"}
	checked := Line{What: "Check", Fate: Taken, Why: "passed"}
	switch {
	case decisions > 0:
		verdict.Fate, verdict.Why = lines[0].Fate, fmt.Sprintf("not ready; decisions to make before you switch: %d", decisions)
	case lines.Count(Taken) < len(lines):
		verdict.Fate, verdict.Why = Partly, fmt.Sprintf("ready, with differences to review: %d", len(lines)-lines.Count(Taken))
	}
	if !check.Passed {
		verdict.Fate, verdict.Why = Stricter, fmt.Sprintf("not ready; fix the errors of quorumta check. Other decisions to make before you switch: %d", decisions)
		checked.Fate, checked.Why = Stricter, "failed"
	}
	checked.Why = strings.Join(append([]string{checked.Why}, check.Output...), "\n")
	return Report{verdict, {What: "Parser", Fate: Taken, Why: cmp.Or(r.Parser, BuiltInParser)}, checked}
}

// FullReport returns the verdict, the parser and the result of the check as entries without a file, followed
// by the sorted report.
func (r *Result) FullReport(check Check) Report {
	return append(r.opening(check), r.Report.Sorted()...)
}

// PrintReport writes the full report as text, with the decisions first.
func (r *Result) PrintReport(w io.Writer, check Check) error {
	var b strings.Builder
	for _, l := range r.opening(check) {
		lines := strings.Split(l.Why, "\n")
		for i := range lines {
			lines[i] = mail.Printable(lines[i])
		}
		fmt.Fprintf(&b, "%s: %s\n", l.What, strings.Join(lines, "\n  "))
	}
	lines := r.Report.Sorted()
	for _, section := range []struct {
		title string
		fates []Fate
	}{{"Decisions", []Fate{Elsewhere, Open, Stricter}}, {"Other differences", []Fate{LeftOut, Partly}}, {"Converted", []Fate{Taken}}} {
		title := "\n" + section.title + ":\n"
		for _, l := range lines {
			if slices.Contains(section.fates, l.Fate) {
				b.WriteString(title + l.String() + "\n")
				title = ""
			}
		}
	}
	_, err := io.WriteString(w, b.String()+"\n"+lines.summary()+"\n")
	return err
}

// tableWarning matches a message of check about a line of a file, and captures the file, line and message.
var tableWarning = regexp.MustCompile(`^(/[^:]+):(\d+): (.*)$`)

// NoteTableWarnings adds the table lines that check has found invalid or ineffective to the report. name is what
// check calls the configuration itself.
func (r *Result) NoteTableWarnings(check Check, name string) {
	for _, text := range check.Output {
		if m := tableWarning.FindStringSubmatch(text); m != nil && m[1] != name {
			l := Line{File: m[1], What: "entry of " + filepath.Base(m[1]), Fate: Partly, Why: m[3]}
			if l.Line, _ = strconv.Atoi(m[2]); strings.HasSuffix(text, "skipped") {
				l.Fate, l.Why = Elsewhere, l.Why+", so mail that it matched may be accepted, rejected or routed differently"
			}
			r.Note(l)
		}
	}
}
