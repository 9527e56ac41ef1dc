package preview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"quorumta/admin/api"
	"quorumta/internal/textutil"
)

// These limit the effects, the losses of mail and the unevaluated settings that a summary names.
const (
	maxSummaryLosses   = 10
	maxSummaryEffects  = 3
	maxSummarySettings = 4
)

// Summarize returns the summary of f. gaps describes, in one clause each, the mail that f does not cover.
func Summarize(f *api.Preview, gaps []string) *api.Impact {
	s := &api.Impact{Messages: f.Messages, Changed: f.Changed, Unknown: f.Unknown, Unevaluated: f.Unevaluated}
	s.RejectedApplications = f.RejectedApplications
	s.Complete = f.Decisions > 0 && f.Unknown == 0 && len(f.Unevaluated) == 0 && len(gaps) == 0
	effects := slices.Clone(f.Changes)
	slices.SortStableFunc(effects, func(a, b api.PreviewEffect) int { return cmp.Compare(b.Severity, a.Severity) })
	s.Harmful = len(effects) > 0 && effects[0].Severity.Harmful()
	s.Lines = []string{summaryHeadline(f, len(gaps) > 0)}
	for _, e := range effects[:min(len(effects), maxSummaryEffects)] {
		s.Lines = append(s.Lines, describeEffect(&e))
	}
	for _, e := range effects {
		if e.LosesMail && len(s.Losses) < maxSummaryLosses {
			s.Losses = append(s.Losses, describeEffect(&e))
			s.Harmful = true
		}
	}
	if len(f.Unknowns) > 0 {
		s.Lines = append(s.Lines, describeUnknown(f))
	}
	if f.Changed > 0 && len(f.Unevaluated) > 0 {
		gaps = append([]string{"the effect of " + listSettings(f.Unevaluated) + " is unknown (not evaluated)"}, gaps...)
	}
	if len(gaps) > 0 {
		s.Lines = append(s.Lines, strings.Join(gaps, "; "))
	}
	return s
}

// describeEffect returns the text of an effect.
func describeEffect(e *api.PreviewEffect) string {
	if e.Severity == api.SeverityDiscarded && e.Kind != "verdict" { // the text names only a route
		return e.Text + " This discards the mail."
	}
	return e.Text
}

// summaryHeadline states the overall result. partial means that some mail was left out.
func summaryHeadline(f *api.Preview, partial bool) string {
	mail := describeMail(f, partial)
	switch {
	case f.Decisions == 0:
		return "the effect on mail is unknown, because there is no recent mail to replay"
	case len(f.Changes) > maxSummaryEffects:
		return fmt.Sprintf("in %s, %s would be handled differently, in %d ways; the worst are:", mail, formatCount(f.Changed, "recipient"), len(f.Changes))
	case f.Changed > 0:
		return fmt.Sprintf("in %s, %s would be handled differently:", mail, formatCount(f.Changed, "recipient"))
	case len(f.Unevaluated) > 0:
		return fmt.Sprintf("the effect on %s is unknown, because these settings are not evaluated: %s", mail, listSettings(f.Unevaluated))
	case f.Unknown == f.Decisions:
		return "the effect on " + mail + " is unknown"
	case f.Unknown > 0:
		return fmt.Sprintf("the effect on %s is partly unknown; %s would be handled as before", mail, formatCount(f.Decisions-f.Unknown, "recipient"))
	case f.Messages+f.Rejections == 1:
		return mail + " would be handled as before"
	}
	return "none of " + mail + " would be handled differently"
}

// describeMail names the mail that was replayed.
func describeMail(f *api.Preview, partial bool) string {
	var kinds []string
	if f.Messages > 0 {
		kinds = append(kinds, formatCount(f.Messages, "message"))
	}
	if f.Rejections > 0 {
		kinds = append(kinds, formatCount(f.Rejections, "rejection"))
	}
	if partial {
		return "the " + strings.Join(kinds, " and ") + " replayed"
	}
	return "the last " + strings.Join(kinds, " and ")
}

// describeUnknown gives the most frequent reason why decisions cannot be predicted, and counts the others.
func describeUnknown(f *api.Preview) string {
	text := "unknown for " + f.Unknowns[0].Text
	if others := f.Unknown - f.Unknowns[0].Decisions; others > 0 {
		text += " Also unknown for " + formatCount(others, "other recipient") + "."
	}
	return text
}

// listSettings joins the first settings, and counts the rest.
func listSettings(places []string) string {
	if len(places) > maxSummarySettings {
		return fmt.Sprintf("%s and %d more", strings.Join(places[:maxSummarySettings], ", "), len(places)-maxSummarySettings)
	}
	return strings.Join(places, ", ")
}

// formatCount formats a number with its noun.
func formatCount(n int, noun string) string {
	return humanize.Comma(int64(n)) + " " + textutil.Plural(n, noun)
}
