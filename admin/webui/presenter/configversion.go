package presenter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"quorumta/admin/api"
	"quorumta/internal/lazyregexp"
)

// Version is the data of the page of one configuration.
type Version struct {
	Headline, Detail Line
	Text             []string
	Files            []string
	// Rollback is the URL that returns to this configuration, or "" if that is impossible. After is the number of the
	// newest one.
	Rollback string
	After    uint64
	// Notice says why a rollback is pointless or risky, and Questions lists the consent that it is known to need.
	Notice    string
	Questions []api.Question
	// Diff shows how a rollback changes the settings, and Undone lists the later configurations.
	Diff      []DiffLine
	Undone    []Line
	KeepUsers bool
	Refusal   Refusal
}

// versionURL returns the URL of the page of a stored configuration.
func versionURL(number uint64) string { return fmt.Sprint("/config/version/", number) }

// VersionLink returns the number of a stored configuration, linked to its page.
func VersionLink(number uint64) Piece { return TextLink(versionURL(number), fmt.Sprint(number)) }

// NewVersionPage builds the page of the configuration shown. current is the one that the cluster runs.
func NewVersionPage(c Clock, status *api.Status, shown, current *api.ShownConfiguration) Version {
	p := shown.Pushed
	out := Version{Headline: NewLine("Configuration ", p.Number), Files: shown.Files, After: status.NewestConfiguration()}
	for line := range strings.Lines(shown.Text) {
		out.Text = append(out.Text, RevealHidden(strings.TrimSuffix(line, "\n")))
	}
	out.Detail = NewLine("Stored ", c.In(p.At.Time), " by ", Untrusted(p.By), ".")
	if p.Reason != "" {
		out.Detail = append(out.Detail, NewLine(" Reason: ", Untrusted(p.Reason))...)
	}
	switch {
	case p.Number == 0:
		out.Headline = NewLine("Current configuration")
		out.Detail = NewLine("This node runs it from its own files.")
	case p.Number == current.Pushed.Number:
		out.Headline = NewLine("Configuration ", p.Number, " is the current one")
	case p.Digest == current.Pushed.Digest && !status.Outdated:
		out.Notice = fmt.Sprintf("It is identical to configuration %d, the current one, so there is nothing to roll back.", current.Pushed.Number)
	case !status.ManagedByFiles():
		out.Rollback = versionURL(p.Number)
		if shown.Unconfirmed {
			out.Notice = "This configuration was never confirmed, and may have been rolled back because it harmed mail."
			out.Questions = api.NewQuestions(api.QuestionUnconfirmed, "this configuration was never confirmed")
		}
		out.Diff = diffLines(udiff.Unified("current", "earlier", current.Text, shown.Text))
		for _, later := range slices.Backward(status.Configurations) {
			if later.Number > p.Number {
				out.Undone = append(out.Undone, describeVersion(later))
			}
		}
	}
	return out
}

// describeVersion says who stored a configuration, and what it changed.
func describeVersion(p api.StoredConfiguration) Line {
	line := NewLine("Configuration ", VersionLink(p.Number), " by ", Untrusted(p.By))
	if p.Changes == "" {
		return line
	}
	return append(line, NewLine(": ", Untrusted(p.Changes))...)
}

// Refusal says why the cluster refuses a push or a rollback. It has no reasons if nothing objects.
type Refusal struct {
	Reasons []string
	// Overridable is set if force would override all reasons.
	Overridable bool
	// Questions lists the questions that the user may answer, and Effects the lines of the preview behind them.
	Questions []api.Question
	Effects   []string
	// Warnings holds what the nodes have found apart from the reasons.
	Warnings []string
}

// forceAdvice matches the end of an objection that force overrides.
var forceAdvice = lazyregexp.New(`(; to proceed anyway,|, or) use (--accept \S+ or )?--force$`)

// cutForceAdvice removes the advice to use --force from the end of an objection, and reports whether it had any.
func cutForceAdvice(text string) (string, bool) {
	reason := forceAdvice.ReplaceAllString(text, "")
	return reason, reason != text
}

// RefusalFromError returns the refusal that the text of an error states.
func RefusalFromError(text string) Refusal {
	text, overridable := cutForceAdvice(text)
	return Refusal{Reasons: strings.Split(text, "\n"), Overridable: overridable}
}

// findings collects distinct lines with the nodes that have reported each.
type findings struct {
	lines []string
	nodes map[string][]string
}

// add records that a node has reported a line, unless that is "".
func (f *findings) add(line, node string) {
	if line == "" || slices.Contains(f.nodes[line], node) {
		return
	}
	if f.nodes == nil {
		f.nodes = map[string][]string{}
	}
	if f.nodes[line] == nil {
		f.lines = append(f.lines, line)
	}
	f.nodes[line] = append(f.nodes[line], node)
}

// list returns the lines, after passing each through locate.
func (f *findings) list(locate func(string) string) (all []string) {
	for _, line := range f.lines {
		all = append(all, locate(line)+" ("+strings.Join(f.nodes[line], ", ")+")")
	}
	return all
}

// RefusalOf separates the nodes' objections to a push from their warnings, and states each once. locate rewrites the
// positions in a line.
func RefusalOf(response *api.PushResponse, locate func(string) string) Refusal {
	var reasons, warnings findings
	overridable := true
	for _, n := range response.Nodes {
		hasObjection := slices.ContainsFunc(n.Output, func(line string) bool { _, found := cutForceAdvice(line); return found })
		hasErrors := n.Invalid && !hasObjection // a node looks for objections only in a valid configuration
		overridable = overridable && !hasErrors
		for _, line := range append(slices.Clone(n.Output), n.Error) {
			switch reason, found := cutForceAdvice(line); {
			case found || hasErrors:
				reasons.add(reason, n.Name)
			case n.StopsMail == "" || !strings.Contains(line, n.StopsMail):
				warnings.add(line, n.Name)
			}
		}
		if n.StopsMail != "" {
			reasons.add("this configuration would stop all mail: "+n.StopsMail, n.Name)
		}
	}
	out := Refusal{Reasons: reasons.list(locate), Warnings: warnings.list(locate), Overridable: overridable && len(reasons.lines) > 0}
	out.Questions = response.Questions
	if len(out.Questions) > 0 && response.Preview != nil {
		out.Effects = response.Preview.Lines
	}
	return out
}

// AddQuestions adds the questions whose names r does not have yet.
func (r *Refusal) AddQuestions(questions []api.Question) {
	for _, question := range questions {
		if !slices.ContainsFunc(r.Questions, func(x api.Question) bool { return x.Name == question.Name }) {
			r.Questions = append(slices.Clip(r.Questions), question)
		}
	}
}
