package rollout

import (
	"fmt"
	"slices"

	"quorumta/admin/api"
)

const (
	// maxReportedDefects limits each list of a Defects that a member sends.
	maxReportedDefects = 2000
	// maxNamedDefects limits the new defects of each kind that the result of a push names for a node.
	maxNamedDefects = 30
)

// Candidate is a version that a node validates.
type Candidate struct {
	// Path is the file in which it has been merged with the node's own settings.
	Path string
	// Authored is set if it comes from this node's directory.
	Authored bool
	// Stored is set if the cluster has accepted it before, so that none of its defects is new.
	Stored bool
}

// Defects compares the defects of a version with those of the configuration that a node runs.
type Defects struct {
	// Added lists those that are new to the node, and Known has the keys of those that it has accepted.
	Added []Defect `json:"added,omitempty"`
	Known []string `json:"known,omitempty"`
}

// Defect is a harmful finding of the check command.
type Defect struct {
	// Key is the same on all nodes, unlike the position in Text.
	Key  string `json:"key"`
	Text string `json:"text"`
	// InTable is set for a line of a table.
	InTable bool `json:"in_table,omitempty"`
}

// truncated returns the first entries of d, with their texts passed through relocate.
func (d Defects) truncated(relocate func(string) string) Defects {
	out := Defects{Known: d.Known[:min(len(d.Known), maxReportedDefects)]}
	for _, x := range d.Added[:min(len(d.Added), maxReportedDefects)] {
		x.Text = relocate(x.Text)
		out.Added = append(out.Added, x)
	}
	return out
}

// reportNewDefects adds the defects that no member has accepted to the result of validation. byNode has the same indexes as
// out.Nodes. A defect has the same text for all nodes, so that a client can print it once.
func reportNewDefects(q *api.PushRequest, byNode []Defects, out *api.PushResponse) {
	known := map[string]bool{}
	for _, d := range byNode {
		for _, key := range d.Known {
			known[key] = true
		}
	}
	texts := map[string]string{}
	for i, d := range byNode {
		var refused, useless []string
		for _, x := range d.Added {
			if texts[x.Key] == "" {
				texts[x.Key] = x.Text
			}
			switch {
			case known[x.Key]:
			case x.InTable && q.Partial && !q.Accepts(api.QuestionDefect): // one line must not hold back the rest of a generated table
				useless = append(useless, texts[x.Key])
			default:
				refused = append(refused, texts[x.Key])
			}
		}
		for _, text := range abbreviateDefects(refused) {
			addObjections(&out.Nodes[i], api.NewQuestions(api.QuestionDefect, text), q)
		}
		for _, text := range abbreviateDefects(useless) {
			if !slices.Contains(out.UselessLines, text) {
				out.UselessLines = append(out.UselessLines, text)
			}
		}
	}
}

// abbreviateDefects replaces the end of a long list with a count.
func abbreviateDefects(texts []string) []string {
	if len(texts) <= maxNamedDefects {
		return texts
	}
	return append(texts[:maxNamedDefects:maxNamedDefects], fmt.Sprintf("later entries have problems too: at least %d more", len(texts)-maxNamedDefects))
}
