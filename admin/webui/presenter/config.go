package presenter

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
)

// Configurations is the data of the page that lists pushed configurations.
type Configurations struct {
	Headline, Detail Line
	// Unconfirmed is the number of the configuration that awaits confirmation, or 0.
	Unconfirmed uint64
	Rows        []PushedRow
	// Notice reports on the user's last request, and EarlierDraft on a draft that is not in the editor. Both may be empty.
	Notice, EarlierDraft Line
	Editor               Editor
}

// Editor is the form for a new configuration.
type Editor struct {
	Draft
	// Kept is set if the node has the draft, so that leaving the page does not lose it.
	Kept bool
	// Push is the URL that pushes the draft, or "" if it cannot be pushed. The user must first agree to Questions.
	Push      string
	Questions []api.Question
}

// Draft is the content of the form for a new configuration. Since is the period to replay, as a duration.
type Draft struct{ Text, Since string }

// PushedRow is one pushed configuration.
type PushedRow struct {
	Number                         Line
	At, By, Nodes, Changes, Reason string
}

// NewConfigurationsPage builds the list of pushed configurations, newest first.
func NewConfigurationsPage(c Clock, status *api.Status) Configurations {
	out := Configurations{Headline: NewLine("Configuration")}
	newest, _ := status.Configuration(status.NewestConfiguration())
	switch u := status.Unconfirmed; {
	case status.ManagedByFiles():
		out.Detail = NewLine("This cluster takes its configuration from the nodes’ files (cluster.managed_by). You can preview a configuration, but not push it.")
	case status.Outdated:
		out.Detail = NewLine("The latest pushed configuration is outdated: the nodes' files have replaced it.")
	case u != nil && u.RollbackReason != "":
		out.Headline = NewLine("Configuration ", u.Number, " was rolled back")
		out.Detail = NewLine("Reason: ", DiagnosticText(u.RollbackReason), ".")
	case u != nil:
		out.Headline = NewLine("Configuration ", u.Number, " is awaiting confirmation")
		out.Unconfirmed = u.Number
		out.Detail = NewLine(fmt.Sprintf("Unless you confirm it, it is rolled back %s. It is rolled back sooner if more than %.0f%% of recipients and logins are rejected or more than %.0f%% of first delivery attempts fail. A few failures alone do not trigger that.",
			c.In(u.Until.Time), 100*u.Limits.Rejected, 100*u.Limits.Undelivered))
	case newest.ConfirmedBy != "":
		out.Headline = NewLine("Configuration ", newest.Number, " is confirmed")
		out.Detail = NewLine(Untrusted(newest.ConfirmedBy), " confirmed it, so it stays in effect.")
	case newest.Number != 0:
		out.Headline = NewLine("Configuration ", newest.Number, " is the current one")
	default:
		out.Detail = NewLine("Paste a new configuration to preview its effect on recent mail. You can then push it, which puts it into effect on all nodes.")
	}
	for _, p := range slices.Backward(status.Configurations) {
		var nodes []string
		for _, n := range status.Nodes {
			if n.Configuration != nil && n.Configuration.Number == p.Number {
				nodes = append(nodes, n.Name)
			}
		}
		out.Rows = append(out.Rows, PushedRow{
			NewLine(VersionLink(p.Number)), c.At(p.At.Time), RevealHidden(p.By), strings.Join(nodes, ", "), RevealHidden(p.Changes), RevealHidden(p.Reason),
		})
	}
	return out
}

// maxDriftLines limits the files that the cluster page names.
const maxDriftLines = 20

// describeDrift describes the files and the pushed configuration in which nodes differ.
func describeDrift(s *api.Status) (lines []Line) {
	if modes := s.MixedModes(); modes != "" {
		lines = append(lines, NewLine("cluster.managed_by must be the same on all nodes: ", modes, "."))
	}
	for _, notice := range s.DescribeMissingTLSKeys() {
		lines = append(lines, NewLine(notice, "; ", api.MissingTLSKeyAdvice, "."))
	}
	for _, notice := range s.DescribeCertificateDifferences() {
		lines = append(lines, NewLine(RevealHidden(notice), "; ", api.CertificateDifferenceAdvice, "."))
	}
	for _, n := range s.Nodes {
		if c := n.Configuration; c != nil && s.FollowsPush(n.LocalStatus) && c.Digest != s.Configurations[len(s.Configurations)-1].Digest {
			lines = append(lines, NewLine(n.Name, " is not running the latest pushed configuration."))
		}
		if n.Configuration != nil {
			for _, text := range n.Configuration.Warnings() {
				lines = append(lines, NewLine(n.Name, ": ", DiagnosticText(text), "."))
			}
		}
	}
	for _, text := range append(s.RecoveryNotes(), s.DescribeDefects()...) {
		lines = append(lines, NewLine(DiagnosticText(text), "."))
	}
	if s.Drift == nil {
		return lines
	}
	for i, f := range s.Drift.Files {
		if i == maxDriftLines {
			lines = append(lines, NewLine("And ", Plural(uint64(len(s.Drift.Files)-i), "more file", "more files"), "."))
			break
		}
		lines = append(lines, NewLine("The file ", Untrusted(f.File), " ", f.Problem(), "."))
	}
	if len(s.Drift.Unknown) > 0 {
		lines = append(lines, NewLine("The files of ", strings.Join(s.Drift.Unknown, ", "), " were not compared: no response."))
	}
	return lines
}

// Preview is the data of the impact preview page.
type Preview struct {
	Headline Line
	Summary  string
	Sections []Effects
	Notes    []string
	Diff     []DiffLine
	Refusal  Refusal
	// Running is set until the replay has ended.
	Running bool
	// Notice says why nothing was or can be pushed yet. Unconfirmed is the number of the configuration that prevents it, or 0.
	Notice      Line
	Unconfirmed uint64
	// Editor is nil once the configuration has been pushed.
	Editor  *Editor
	Actions []Button
}

// Effects is a titled list of effects.
type Effects struct {
	Title string
	List  []Effect
}

// Effect describes one predicted effect, with example messages.
type Effect struct {
	Class    string
	Text     Line
	Examples []Line
}

// DiffLine is one line of the diff. Its class is "in" (added), "out" (removed) or "".
type DiffLine struct{ Class, Text string }

// NewPreviewPage builds the page for a completed impact preview.
func NewPreviewPage(c Clock, f *api.Preview) Preview {
	out := Preview{Summary: fmt.Sprintf("The preview replayed %s and %s recorded %s.",
		FormatMessageCount(uint64(f.Messages)), Plural(uint64(f.Rejections), "rejection", "rejections"), c.Since(f.Since.Time))}
	if f.Unknown > 0 {
		out.Summary += " It cannot predict the outcome for " + Plural(uint64(f.Unknown), "recipient", "recipients") + "."
	}
	for _, note := range f.Notes {
		out.Notes = append(out.Notes, c.Localize(note))
	}
	switch {
	case f.Changed > 0:
		out.Headline = NewLine("Mail to ", Plural(uint64(f.Changed), "recipient", "recipients"), " would be handled differently")
	case len(f.Unevaluated) > 0:
		out.Headline = NewLine("No changes found, but the preview does not cover every changed setting")
	case f.Decisions == 0:
		out.Headline = NewLine("No mail was recorded in this period")
	case f.Unknown > 0:
		out.Headline = NewLine("No changes found, but the outcome for some mail cannot be predicted")
	default:
		out.Headline = NewLine("Nothing would change for this mail")
	}
	losses := slices.DeleteFunc(slices.Clone(f.Changes), func(e api.PreviewEffect) bool { return !e.LosesMail })
	others := slices.DeleteFunc(slices.Clone(f.Changes), func(e api.PreviewEffect) bool { return e.LosesMail })
	for _, section := range []struct {
		title, class string
		list         []api.PreviewEffect
	}{
		{"Mail that would be lost, misdirected or exposed", "failed", losses},
		{"What would change", "deferred", others}, {"What cannot be predicted", "doubt", f.Unknowns},
	} {
		effects := Effects{Title: section.title}
		for i := range section.list {
			effects.List = append(effects.List, formatEffect(c, &section.list[i], section.class))
		}
		if len(effects.List) > 0 {
			out.Sections = append(out.Sections, effects)
		}
	}
	out.Diff = diffLines(f.Diff)
	return out
}

// diffLines formats a unified diff.
func diffLines(diff string) (lines []DiffLine) {
	for i, line := range slices.Collect(strings.Lines(diff)) {
		if i >= 2 { // skip the two header lines of the diff
			lines = append(lines, DiffLine{map[byte]string{'+': "in", '-': "out"}[line[0]], RevealHidden(strings.TrimSuffix(line, "\n"))})
		}
	}
	return lines
}

// formatEffect formats one effect, with links to its examples.
func formatEffect(c Clock, e *api.PreviewEffect, class string) Effect {
	out := Effect{Class: class, Text: NewLine(Untrusted(e.Text))}
	for i := range e.Examples {
		d := &e.Examples[i]
		link := NameLink(MessageURL(d.ID), d.ID)
		if d.ID == "" {
			link = TextLink("/messages?q="+escape(strings.TrimSpace(d.Client+" is:refused")), "rejected "+c.In(d.At.Time))
		}
		out.Examples = append(out.Examples, NewLine(link, " ", Untrusted(d.Describe(e.Kind))))
	}
	return out
}
