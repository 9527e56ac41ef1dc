package migrate

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
)

// DeferredSuffix starts the part of an explanation that says that a placeholder rule defers mail.
const DeferredSuffix = "; mail that it applies to is deferred (451)"

// OmittedAndAcceptedSuffix ends the explanation for a restriction that is omitted.
const OmittedAndAcceptedSuffix = "; it is omitted, so mail that it blocked is accepted unless another rule rejects it"

// ValidationError is an error that the configuration validator reports for a line of the generated file.
type ValidationError struct {
	Line    int
	Message string
	// Environment is set if the administrator corrects the error by setting an environment variable.
	Environment bool
}

// WithSource returns the row annotated with the source line that it was generated from.
func (m Mapping) WithSource(l ReportEntry) Mapping { return append(m, Key{"", l}) }

// RemoveUnsupported validates the generated configuration with check, and removes and reports the policy rules
// and rate limits that fail. A restriction in policy.rcpt is replaced by a deferral instead, unless omit
// is set.
func (r *Result) RemoveUnsupported(node string, omit bool, check func(text string) []ValidationError) {
	for range 5 { // each pass can reveal errors that earlier ones hid
		text := r.Format("", node)
		changed := false
		errs := check(text)
		for _, f := range slices.Backward(errs) { // last first, so that row indexes stay valid
			changed = r.removeFaultyRow(locateRow(text, f.Line), f, omit) || changed
		}
		if !changed {
			return
		}
	}
}

// DropPlaceholders removes each placeholder rule that is not needed to prevent open relaying, and updates the report.
// isOpenRelay reports whether a configuration text is an open relay.
func (r *Result) DropPlaceholders(node string, isOpenRelay func(text string) bool) {
	for i, row := range slices.Backward(r.Rcpt) {

		if row.Get("reply") != placeholderReply {
			continue
		}
		withPlaceholder := r.Rcpt
		r.Rcpt = slices.Delete(slices.Clone(withPlaceholder), i, i+1)
		if isOpenRelay(r.Format("", node)) {
			r.Rcpt = withPlaceholder
			continue
		}
		// The key with the empty name holds the rule's position in the old configuration.
		source, _ := row.Get("").(ReportEntry)
		for j := range r.Report {
			l := &r.Report[j]
			same := l.Line == source.Line && l.Option == source.Option
			within := l.Line > source.Line && l.Parent != "" && (i+1 == len(withPlaceholder) || l.Line < sourceLine(withPlaceholder[i+1], l.Line+1)) // a later line of its statement
			if l.PlaceholderCause != "" && l.File == source.File && (same || within) {
				l.Outcome = MorePermissive
				l.Reason = l.PlaceholderCause + OmittedAndAcceptedSuffix
			}
		}
	}
}

// sourceLine returns the number of the source line that row came from, or otherwise if it is unknown.
func sourceLine(row Mapping, fallback int) int {
	if line, ok := row.Get("").(ReportEntry); ok && line.Line > 0 {
		return line.Line
	}
	return fallback
}

// rowPosition identifies a row in a section of the generated file. Row -1 means the whole section.
type rowPosition struct {
	section string
	row     int
}

var (
	// sectionStart matches the first line of a top-level section, and stageStart that of a policy stage.
	sectionStart = lazyregexp.New(`^(\w+):`)
	stageStart   = lazyregexp.New(`^  (\w+):$`)
)

// locateRow returns the section and row that contain the given line of the generated file.
func locateRow(text string, line int) rowPosition {
	at := rowPosition{row: -1}
	item := "  - "
	for i, l := range strings.Split(text, "\n") {
		if m := sectionStart.FindStringSubmatch(l); m != nil {
			at = rowPosition{m[1], -1}
			item = "  - "
		} else if m := stageStart.FindStringSubmatch(l); m != nil && (at.section == "policy" || item != "  - ") {
			at = rowPosition{m[1], -1}
			item = "    - "
		} else if strings.HasPrefix(l, item) {
			at.row++
		}
		if i+1 == line {
			break
		}
	}
	return at
}

// removeFaultyRow removes the rule, rate limit or section at the given position, or replaces the rule with a
// placeholder. It reports whether it changed anything. f is the error at that position. If omit is true, no
// placeholder is used.
func (r *Result) removeFaultyRow(at rowPosition, f ValidationError, omit bool) bool {
	rows := map[string]*[]Mapping{"connect": &r.Connect, "rcpt": &r.Rcpt, "content": &r.Content, "rates": &r.Rates}[at.section]
	if rows == nil || f.Environment || at.row >= len(*rows) {
		return false
	}
	if at.row < 0 {
		for _, row := range *rows {
			r.reportRemoved(row, MorePermissive, "this version does not support the section "+at.section+", so its rules are omitted")
		}
		changed := len(*rows) > 0
		*rows = nil
		return changed
	}
	row := (*rows)[at.row]
	action := row.Get("do")
	cause := "this version does not support the converted rule (" + f.Message + ")"
	switch {
	case row.Get("reply") == placeholderReply && row.Get("if") == nil:
		return false
	case action == "accept":
		r.reportRemoved(row, Stricter, cause+"; it is omitted, so later rules decide on the mail that it permitted")
	case at.section != "rcpt" || omit || (action == nil && row.Get("verdict") == nil):
		r.reportRemoved(row, MorePermissive, cause+"; it is omitted, so mail that it blocked may be accepted")
	default:
		placeholder := Mapping{row[0]}
		if line, ok := row.Get("").(ReportEntry); ok {
			placeholder = placeholder.WithSource(line)
			line.Outcome = Stricter
			line.Reason = cause + DeferredSuffix + " until you edit the rule"
			line.PlaceholderCause = cause
			r.AddEntry(line)
		}
		if row.Get("reply") != placeholderReply { // a placeholder that still fails must have an invalid condition
			placeholder = placeholder.With("if", row.Get("if"))
		}
		(*rows)[at.row] = placeholder.With("do", "defer").With("reply", placeholderReply)
		return true
	}
	*rows = slices.Delete(*rows, at.row, at.row+1)
	return true
}

// reportRemoved adds a report line for the source line of a removed rule, if that line is known.
func (r *Result) reportRemoved(row Mapping, outcome Outcome, reason string) {
	line, ok := row.Get("").(ReportEntry)
	if !ok {
		return
	}
	line.Outcome = outcome
	line.Reason = reason
	r.AddEntry(line)
}
