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
	// Notice reports on the user's last request, or is "".
	Notice string
	Draft  Draft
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
		out.Detail = NewLine("This cluster is managed by its files (cluster.managed_by). You can preview a configuration, but not push it.")
	case status.Outdated:
		out.Detail = NewLine("The latest pushed configuration is outdated: the nodes' files have replaced it.")
	case u != nil && u.RollbackReason != "":
		out.Headline = NewLine("Configuration ", u.Number, " was rolled back")
		out.Detail = NewLine("Reason: ", DiagnosticText(u.RollbackReason), ".")
	case u != nil:
		out.Headline = NewLine("Configuration ", u.Number, " is awaiting confirmation")
		out.Unconfirmed = u.Number
		out.Detail = NewLine(fmt.Sprintf("Unless you confirm it, it is rolled back %s. It is rolled back sooner if more than %.0f%% of recipients and logins are rejected or more than %.0f%% of first delivery attempts fail.",
			c.In(u.Until.Time), 100*u.Limits.Rejected, 100*u.Limits.Undelivered))
	case newest.ConfirmedBy != "":
		out.Headline = NewLine("Configuration ", newest.Number, " is confirmed")
		out.Detail = NewLine(Untrusted(newest.ConfirmedBy), " confirmed it, so it stays in effect.")
	case newest.Number != 0:
		out.Headline = NewLine("Configuration ", newest.Number, " is the current one")
	}
	for _, p := range slices.Backward(status.Configurations) {
		var nodes []string
		for _, n := range status.Nodes {
			if n.Configuration != nil && n.Configuration.Number == p.Number {
				nodes = append(nodes, n.Name)
			}
		}
		out.Rows = append(out.Rows, PushedRow{NewLine(VersionLink(p.Number)), c.At(p.At.Time), RevealHidden(p.By), strings.Join(nodes, ", "), RevealHidden(p.Changes), RevealHidden(p.Reason)})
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
	for _, text := range s.DescribeDefects() {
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
		lines = append(lines, NewLine("The files of ", strings.Join(s.Drift.Unknown, ", "), " were not compared: no response, or an older version."))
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
	// Push is the URL that pushes the configuration, or "" if it cannot be pushed. Cancel leads back to its form.
	Push, Cancel string
	// LosesMail makes the push ask for consent.
	LosesMail bool
	// Editable adds the form, with Draft in it.
	Editable bool
	Draft    Draft
	Actions  []Button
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
	out := Preview{Summary: "Replayed the mail recorded " + c.Since(f.Since.Time) + ": " + f.Summary}
	for _, note := range f.Notes {
		out.Notes = append(out.Notes, c.Localize(note))
	}
	switch {
	case f.Changed > 0:
		out.Headline = NewLine(Plural(uint64(f.Changed), "decision", "decisions"), " would change")
	case len(f.Unevaluated) > 0:
		out.Headline = NewLine("No changes found, but some settings were not evaluated")
	case f.Decisions == 0:
		out.Headline = NewLine("No mail was recorded in this period")
	case f.Unknown > 0:
		out.Headline = NewLine("No changes found, but some decisions cannot be predicted")
	default:
		out.Headline = NewLine("Nothing would change for this mail")
	}
	out.LosesMail = f.LosesMail()
	losses := slices.DeleteFunc(slices.Clone(f.Changes), func(e api.PreviewEffect) bool { return !e.LosesMail })
	others := slices.DeleteFunc(slices.Clone(f.Changes), func(e api.PreviewEffect) bool { return e.LosesMail })
	for _, section := range []struct {
		title, class string
		list         []api.PreviewEffect
	}{{"Mail that would be lost, misdirected or exposed", "failed", losses}, {"What would change", "deferred", others}, {"What cannot be predicted", "doubt", f.Unknowns}} {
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
